---
breaking_changes:
  - >-
    patch playbook - a variable such as ``bcd_patch_dry_run`` or ``bcd_patch_window`` sets its option even if the
    template of another variable mentions it. It used to be ignored then, so a dry run could reboot the host. If the
    variable is your own and means something else, rename it.
