bugfixes:
  - patch, reboot, rollout and reset playbooks - a host counted as verified although a declared server without a GPU no
    longer ran. Such a host now fails, unless ``bcd_maintenance_ignore_lost`` has ``servers``.
  - patch, reboot, rollout and reset playbooks - a reboot silently lost a disk that was mounted by hand, and its
    container started on an empty folder. The preview and the summary now name the mount.
  - patch, reboot, rollout and reset playbooks - one lost mount kept all containers stopped. The host still fails, but
    the containers that do not bind that mount start.
