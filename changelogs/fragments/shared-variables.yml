---
minor_changes:
  - >-
    ``bcd_maintenance_*`` sets an option for ``rollout``, ``reboot`` and ``reset`` together, and a playbook's own
    variable overrides it. An unknown name with that prefix stops these playbooks, unless its value is empty.
