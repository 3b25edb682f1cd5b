---
bugfixes:
  - >-
    patch and reboot playbooks - an update whose download fitted on the disk failed with ``No space left on device``,
    and left half a driver and stopped servers. It is now refused before the drain, and again before the servers stop.
    Check mode shows the refusal.
  - >-
    rollout playbook and package installation - a driver or another package that did not fit on the disk was left half
    installed. It is now refused first, with the space that it needs.
