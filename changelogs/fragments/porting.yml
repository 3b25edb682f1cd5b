---
breaking_changes:
  - >-
    With ``hold: true`` and Ubuntu's prebuilt modules, the next system update could install a kernel without a driver.
    Run ``converge`` before that update, which locks the kernel too. If the kernel has come already, do not reboot by
    hand: run ``reboot`` with a ``bcd_reboot_request`` and ``bcd_reboot_update_driver=true``. ``doctor`` finds both.
  - >-
    If a service of yours writes a CDI spec into ``/etc/cdi``, earlier releases added a second one, and no CDI container
    started after the next boot. ``doctor`` names the service or the two files. Run ``converge``.
  - >-
    A rollback left the driver locked, so that host gets no updates. ``doctor`` reports that under ``driver-locks``.
    Finish its rollout with ``bcd_rollout_retry=true``, then converge ``nvidia-driver`` with ``hold: false``.
deprecated_features:
  - Ansible now warns of the ``rollout_*`` and ``reboot_*`` filters and the ``rollout_options`` lookup. They still work.
