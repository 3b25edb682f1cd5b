---
breaking_changes:
  - >-
    reboot playbook - it stops with ``reboot installs no updates`` if ``bcd_reboot_update_system`` or
    ``bcd_reboot_update_driver`` is true beside a request, or is an extra variable. Run the ``patch`` command that it
    prints. For a timer or an inventory, follow "Move a timer to patch" in ``docs/upgrading.md``. ``patch`` also
    finishes an update, or a drain for one, that ``reboot`` began under an earlier release.
minor_changes:
  - >-
    patch playbook - with ``bcd_patch_update_system: false`` and ``bcd_patch_update_driver: true``, it updates only the
    driver.
bugfixes:
  - >-
    patch playbook - the advised command for an unfinished patch lacked its request and its ``update_system`` or
    ``update_driver``, so it could install more than that patch had asked for.
