---
breaking_changes:
  - >-
    rollout, patch, reboot and reset playbooks - a run by hand fails with "was skipped" for a host that it has skipped.
    It used to exit 0. A host that an administrator has drained or cordoned, or that only waits, still passes. To let
    every skip pass, set ``bcd_maintenance_fail_on_skipped`` to false.
  - >-
    rollout, reboot and reset playbooks - an unattended run fails with "It has been skipped since" for a host that it
    has skipped for ``bcd_reboot_overdue_days``, by default 45. To let it skip for ever, set
    ``bcd_maintenance_fail_on_skipped`` to false.
bugfixes:
  - >-
    rollout playbook - a host without a working GPU passed as the canary, so a bad change reached the next wave.
  - >-
    Maintenance playbooks - a host whose GPU test still failed was listed as verified.
  - >-
    status playbook - after a run with the controller's clock ahead, the status and the metrics showed a patch date in
    the future. They now show none.
