---
breaking_changes:
  - >-
    repository - a run reports "The ... repository is turned off in" one of bcd's own source files, which it used to
    turn back on. To get packages from that source, turn it on.
bugfixes:
  - >-
    patch playbook - if you had turned off the driver's source, it advised another branch. It now names the source's
    file, and so do the errors about a missing Fabric Manager or a driver for a rollback.
