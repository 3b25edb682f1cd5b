---
bugfixes:
  - reboot, reset, rollout - recognize the controller also over ssh, instead of rebooting it under the run. An unattended
    ``reboot`` skips it.
