---
minor_changes:
  - plan playbook - one task and one request plan a host. Its earlier tasks' variables are still set.
  - converge playbook - one request applies both sections of a NodeSpec.
bugfixes:
  - reboot playbook - another request's tasks no longer finish a failed patch. Repeat its own request, or give it up.
