---
breaking_changes:
  - >-
    repository - a run waits with "The ... repository is turned off in FILE", or removes bcd's source of the driver, the
    toolkit or Kubernetes. bcd used to add an enabled copy of a source that you had turned off, from which your upgrades
    then took packages such as NCCL. To get that copy again, delete your own definition.
