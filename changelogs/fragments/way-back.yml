---
bugfixes:
  - reboot, reset, rollout - recognize the controller also over ssh, instead of rebooting it under the run. An
    unattended ``reboot`` skips it.
  - reboot - a failure after a patch names both kernels and drivers, and prints the way back. A host that has gone back
    to its old kernel returns to service. To reboot it into the bad one, set ``bcd_reboot_again``.
