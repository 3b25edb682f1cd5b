---
bugfixes:
  - rollout playbook - a driver, Fabric Manager or IMEX that no package source offers is found before the host's drain.
    It used to fail the canary after its drain.
