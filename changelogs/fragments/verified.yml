---
bugfixes:
  - >-
    rollout, reboot, reset - a host fails unless its active RDMA ports and its mounts from fstab or enabled units
    return, and paused workloads do not start without those mounts.
    ``bcd_maintenance_ignore_lost`` takes ``rdma`` and ``mounts``.
  - reboot - a host that met an expectation such as ``bcd_verify_expected_rdma_rate`` must meet it after the reboot too.
  - >-
    rollout, reboot, reset - a host is not rebooted into a kernel that lacks a loaded module of another vendor,
    such as ZFS, unless ``bcd_reboot_ignore_next_boot`` is set. The reason is ``OtherModuleMissing``.
