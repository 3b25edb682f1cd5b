---
breaking_changes:
  - >-
    Maintenance playbooks - a host fails with ``The service NAME has failed`` if an enabled service worked before its
    reboot and has failed since, or with ``does not stay up`` if it crashes in a loop. It used to pass, so a patch that
    broke a database reached every host. To accept that, set ``bcd_maintenance_ignore_lost: [servers]``.
  - >-
    Maintenance playbooks - a host is skipped with ``A reboot would lose mount PATH`` if a container or an enabled
    service uses a disk or share that was mounted by hand. It used to start on the empty mount point. Add the mount to
    fstab.
bugfixes:
  - >-
    Maintenance playbooks - after a reboot, containers were started before a share that a service, cron or a boot
    script mounts, such as with rclone. bcd now waits for it, as for one in fstab.
  - >-
    patch playbook - a host without a working GPU passed as the canary, so a bad driver reached the next wave. The next
    host is now the canary, and the summary names the GPUs that still fail their test.
  - >-
    Maintenance playbooks - if a Job outlasted the window, the only Kubernetes node of a pool stayed cordoned until its
    next window. The first run after the window now uncordons it.
