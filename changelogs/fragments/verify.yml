---
breaking_changes:
  - >-
    Maintenance playbooks - a host fails with ``The service NAME has failed`` if an enabled service worked before its
    reboot and has failed since. It used to pass, so a patch that broke a database reached every host. To accept that,
    set ``bcd_maintenance_ignore_lost: [servers]``.
