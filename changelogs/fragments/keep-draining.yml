---
minor_changes:
  - rollout, reboot, reset - with ``bcd_rollout_keep_draining`` and its namesakes, a host whose jobs outlast the
    timeout stays drained for a later run. Its phase in the status and the metrics is ``waiting``.
  - rollout - ``bcd_rollout_include_drained`` changes an empty Slurm node that an administrator has drained.
