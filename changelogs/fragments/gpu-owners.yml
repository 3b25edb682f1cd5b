---
minor_changes:
  - >-
    host_status, status, plan - show each GPU's owners (holds, pods, Slurm, virtual machines and processes) and its
    health, including GPUs on vfio-pci and lost GPUs. The new keys are ``owners``, ``health`` and ``problems`` of a GPU,
    ``unlisted_gpus`` of a host, and the count ``sick``. To find the owners, they now query the kubelet, the API server
    and slurmctld on hosts that have them.
bugfixes:
  - >-
    status, plan - the report drew GPUs as free that Slurm, a pod or a process had, or that were sick, and showed a sick
    host in green. Sick hosts now come first, and a GPU whose owners cannot be read is unknown.
