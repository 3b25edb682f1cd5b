---
minor_changes:
  - >-
    The playbook ``uninstall`` removes bcd's programs, services, package locks and state from the named hosts, and lists
    each file that stays. The driver, the runtimes and the cluster membership stay.
