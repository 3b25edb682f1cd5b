---
bugfixes:
  - testinfra's ``package``, ``service``, ``file`` and ``sysctl`` work on the simulated hosts.
