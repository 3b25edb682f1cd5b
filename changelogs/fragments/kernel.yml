---
breaking_changes:
  - >-
    A run in a chroot stops with "This is a chroot", because it set sysctls and huge pages in the builder's kernel. Set
    ``target: image``, or ``bcd_converge_target: image`` for the roles.
  - >-
    ``converge`` and the roles stop if ``bcd_maintenance_dry_run`` is true, or an extra variable such as
    ``bcd_reboot_dry_run``. They ignored it and changed the host.
    Use ``--check``, or unset the variable.
