---
breaking_changes:
  - >-
    rollout, reboot and reset playbooks - they now stop servers that have a GPU, such as vLLM, and start them again, as
    ``patch`` does. ``rollout`` and ``reset`` used to skip such a host. To keep that, set
    ``bcd_maintenance_restart_workloads: false``.
  - >-
    reboot playbook - a host is skipped with ``The host is in use`` while a job runs on its GPUs. Without a request, the
    reboot used to end the job. To end it, add ``-e bcd_reboot_ignore_processes=true``.
  - >-
    reboot playbook - it evicts a Node's pods, and skips the host if a PodDisruptionBudget refuses that. It used to
    reboot under them. To do so, set ``bcd_reboot_drain: false``, and for GPU pods
    ``bcd_reboot_ignore_processes: true``.
  - >-
    rollout, reboot and reset playbooks - they wait up to an hour for the pods of Jobs and pods without a controller,
    and then skip the host with ``still has jobs``. To evict those pods, set ``bcd_maintenance_wait_for_jobs: false``.
  - >-
    reboot playbook - it leaves a Slurm node alone that an administrator has drained. To reboot such a node, add
    ``-e bcd_reboot_skip_drained=false``.
  - >-
    reboot playbook - without a request, it now also begins with one canary, observes ``bcd_maintenance_soak``, and
    stops the pool if a node does not return to service. For a full first wave, set ``bcd_reboot_canary: 100%``.
