---
bugfixes:
  - >-
    slurm_gres - the task prolog gave a job that was submitted from a job step the GPUs of that step. Each task now gets
    its own GPUs, and a task without GPUs gets an empty ``CUDA_VISIBLE_DEVICES``. The next run replaces the prolog and
    slurmd's start check without a drain.
  - >-
    slurm_gres - after a GPU was replaced in its slot, jobs got the old UUID. The start check now compares the UUIDs of
    GPUs and MIG devices, and a pass drains such a node.
  - >-
    slurm_gres - ask for the task prolog also if the GPUs are of several models or are not numbered in PCI order.
  - >-
    slurm_gres - refuse a ``gres.conf`` that slurmd does not read, that other nodes may share, or that has another
    node's block. A shared directory works if its ``gres.conf`` links to a local file.
  - >-
    slurm_node, reboot, rollout - notice a slurmd outside the ``PATH`` and job steps that have outlived slurmd, and
    query the controller that slurmd is configured for.
  - >-
    slurm_gres - wait while a pod uses a GPU that Slurm would get, name other processes on it, and refuse GPU lines in
    the files that ``gres.conf`` includes.
