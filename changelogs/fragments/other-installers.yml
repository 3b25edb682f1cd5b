---
bugfixes:
  - >-
    needrestart no longer restarts services after bcd installs a package. While a new driver waits for its reboot, it
    only lists them after other installations too, because a restarted GPU service would fail.
  - Every package command, including ``apt-mark``, waits up to ten minutes for another installer's lock.
  - >-
    The printed command lifts an administrator's package lock also if that was set with a pattern, as by
    ``apt-mark hold 'nvidia-*'``.
