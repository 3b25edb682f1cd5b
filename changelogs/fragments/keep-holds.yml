---
minor_changes:
  - rollout, reboot and reset playbooks - with ``bcd_rollout_keep_holds``, ``bcd_reboot_keep_holds`` or
    ``bcd_reset_keep_holds``, plain holds last through maintenance once their users are paused.
bugfixes:
  - cdi_holds - a new plain hold waits while its host is in maintenance, instead of getting the host skipped or failed.
    ``ignore_rollout`` (``bcd_devices_ignore_rollout``, ``--ignore-rollout``) binds it at once.
  - cdi_holds - a host that failed because a paused client's hold had been released binds that hold again.
