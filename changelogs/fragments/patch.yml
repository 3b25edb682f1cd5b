---
minor_changes:
  - >-
    Maintenance playbooks - a real run sends and compiles the ``bcd`` program once for each host, instead of up to three
    times. A host of the run keeps it in ``/var/cache/bcd-hostconfig`` even if nothing is due.
