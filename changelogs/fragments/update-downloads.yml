---
minor_changes:
  - >-
    reboot - updates are downloaded before the drain, and the run names new ``.dpkg-dist``, ``.rpmnew`` and ``.rpmsave``
    files.
