---
breaking_changes:
  - >-
    reboot playbook - it stops with ``reboot installs no updates`` if ``bcd_reboot_update_system`` or
    ``bcd_reboot_update_driver`` is true beside a request, or is an extra variable. Run the ``patch`` command that it
    prints. ``patch`` also finishes an update, or a drain for one, that ``reboot`` began under an earlier release.
  - >-
    **If a timer patches with** ``reboot``, move it to ``patch``, even in the middle of a round. Delete
    ``bcd_reboot_request``, and set ``bcd_maintenance_unattended: true``. Rename ``bcd_reboot_update_*`` to
    ``bcd_patch_update_*``, and set one that you do not want to false. Then run
    ``sed -i 's/bcd[.]reboot/bcd.patch/; s/ -e bcd_reboot_request=[^)]*)//' /etc/systemd/system/bcd-patch.service``
    and ``systemctl daemon-reload``. On AWX, give the template ``bcd patch`` the schedule, notifications, timeout and
    instance groups of ``bcd reboot``, and delete the old schedule.
minor_changes:
  - >-
    patch playbook - with ``bcd_patch_update_system: false`` and ``bcd_patch_update_driver: true``, it updates only the
    driver.
bugfixes:
  - >-
    patch playbook - the advised command for an unfinished patch lacked its request and its ``update_system`` or
    ``update_driver``, so it could install more than that patch had asked for.
