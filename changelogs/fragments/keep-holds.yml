---
minor_changes:
  - rollout, reboot and reset playbooks - with ``bcd_rollout_keep_holds``, ``bcd_reboot_keep_holds`` or
    ``bcd_reset_keep_holds``, plain holds last through maintenance once their users are paused.
