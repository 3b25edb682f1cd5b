---
minor_changes:
  - rollout, reboot, reset - with ``bcd_rollout_keep_draining`` and its namesakes, a host whose jobs outlast the
    timeout stays drained for a later run. Its phase in the status and the metrics is ``waiting``.
  - rollout - ``bcd_rollout_include_drained`` changes an empty Slurm node that an administrator has drained.
bugfixes:
  - rollout - a new MIG layout no longer fails a node that uses ``slurm_gres``. The plan names each new ``Gres=``, and
    a changed node stays drained until ``slurm.conf`` has it.
  - rollout - a node is skipped before its drain if ``gpu-sharing`` needs a GPU that ``slurm_gres`` gave to Slurm.
