---
minor_changes:
  - rollout - a host downloads the driver's packages before its drain, and with ``bcd_rollout_rollback`` those of the
    loaded driver too. A failed download costs no drain, and the change and its rollback no longer need the mirror.
bugfixes:
  - nvidia_driver - the driver is downloaded before NVIDIA's pinning package or dnf's module stream changes. A failed
    download used to leave them on the new branch, so that the next system update could change the driver.
