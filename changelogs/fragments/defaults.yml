---
breaking_changes:
  - >-
    rollout and reset playbooks - they now stop servers that have a GPU, such as vLLM, and start them again, as
    ``patch`` does. They used to skip such a host. To keep that, set ``bcd_rollout_restart_workloads`` and
    ``bcd_reset_restart_workloads`` to false.
  - >-
    reboot playbook - a host is skipped with ``The host is in use`` while a job runs on its GPUs. Without a request, the
    reboot used to end the job. To end it, add ``-e bcd_reboot_ignore_processes=true`` to the command. In the inventory,
    ``patch`` would obey that too.
  - >-
    reboot playbook - it waits for a Node's Jobs, evicts its other pods, and skips the host if a PodDisruptionBudget
    refuses that. It used to reboot under them. To do so, add
    ``-e 'bcd_reboot_drain=false bcd_reboot_wait_for_jobs=false bcd_reboot_ignore_processes=true'`` to the command.
  - >-
    rollout and reset playbooks - they wait up to an hour for the pods of Jobs and pods without a controller, and then
    skip the host with ``still has jobs``. To evict those pods, set ``bcd_rollout_wait_for_jobs`` and
    ``bcd_reset_wait_for_jobs`` to false.
  - >-
    reboot playbook - it leaves a Slurm node alone that an administrator has drained. To reboot such a node, add
    ``-e bcd_reboot_skip_drained=false`` to the command.
  - >-
    reboot playbook - without a request, it now also begins with one canary, observes ``bcd_maintenance_soak``, and
    stops the pool if a node does not return to service. For a full first wave, add ``-e bcd_reboot_canary=100%``.
bugfixes:
  - >-
    Maintenance playbooks - a reboot ended a training run without a GPU whose script has a dot or a capital in its
    name, such as ``finetune_qwen2.5.py``.
  - >-
    Maintenance playbooks - a host was rebooted although Docker's data, or a pod's volume, was on a disk that had been
    mounted by hand. It is now skipped with ``A reboot would lose mount PATH``.
