---
bugfixes:
  - reboot playbook - a new kernel or driver goes to a canary first, even in the middle of a run. It reaches no
    further host once half of its hosts have fallen sick or gone back to older versions.
  - reboot playbook - a failed patch outside ``--limit`` stops the run too. To go past a failed host, name it in
    ``bcd_reboot_ignore_failed``.
