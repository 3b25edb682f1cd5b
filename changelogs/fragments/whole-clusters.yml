---
bugfixes:
  - patch, reboot, rollout, reset - a budget above one took several control plane nodes down at once, and Slurm's
    controller rebooted during a worker's turn. A control node now goes alone, and not while another is unavailable.
  - patch, reboot, rollout, reset - a server that boots in over ten minutes failed with "Timed out waiting for last boot
    time check". ``bcd_reboot_timeout`` is now 30 minutes by default.
  - patch, reboot - the timer rebooted a host in every run if its boot outlasted the timeout. A host that still has its
    patch is now only verified.
  - patch, reboot - ``bcd_reboot_ignore_failed`` was forgotten when its host was switched off or on.
  - patch, reboot - a healthy canary that its administrator had drained and switched off stopped its pool with
    ``CanaryFailed``.
  - patch, reboot, rollout - a Node that its administrator had cordoned could not be maintained. Setting
    ``bcd_reboot_skip_drained=false`` or ``bcd_rollout_include_drained=true`` now works as on Slurm, and the cordon
    stays.
  - patch, reboot - an unattended run repeated a host's failure for a day although ``bcd_reboot_ignore_lost`` or a
    timeout had been changed as it advised.
