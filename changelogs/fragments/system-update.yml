---
minor_changes:
  - reboot playbook - patch day needs no task file. ``bcd_reboot_update_system=true`` updates the packages with apt, dnf
    or zypper, before any ``bcd_reboot_patch_tasks``.
