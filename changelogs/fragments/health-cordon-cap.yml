---
minor_changes:
  - gpu_health - the option ``may_cordon``, the results ``cordon_state``, ``capped`` and ``max_cordons``, the metric
    ``bcd_health_cordon_capped`` and the alert ``BcdSickHostInService``.
bugfixes:
  - gpu_health, health playbook - a fault that all hosts share no longer cordons a whole pool. Health checks cordon at
    most ``max_cordons`` hosts of a Slurm partition, an inventory pool, or a cluster whose kubelets may list Nodes. The
    default is 50% and at least one host, and ``100%`` removes the cap.
