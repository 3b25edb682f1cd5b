---
bugfixes:
  - >-
    rollout playbook - a rollback dropped the sysctls, modules and other settings that tasks had added to a unit since
    the rollout had begun.
  - >-
    bcd_converge role - after an uninstall or the loss of the state files, the first run dropped the sysctls and kernel
    modules that tasks had set.
