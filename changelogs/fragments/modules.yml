---
removed_features:
  - >-
    host_gather, save_inventory and save_report modules - use the playbooks ``adopt``, ``plan`` and ``status``.
  - >-
    host_intent and host_reapply modules - verify a signed spec with ``host_plan``, or with ``cdi_holds`` in check mode.
    After a reboot, converge the host; the playbook ``reboot`` applies the waiting units itself.
breaking_changes:
  - >-
    rollout_state module - it refuses the states ``draining``, ``applying``, ``postponed``, ``failed``,
    ``rolling_back``, ``rolled_back``, ``done`` and ``planned``, and their options ``units``, ``run``, ``variables``,
    ``condition``, ``drained``, ``ignore_processes``, ``ignore_slurm``, ``reason``, ``check_source``, ``new_driver`` and
    ``remove_units``. Leave those to the playbook ``rollout``. ``absent`` and ``unplanned`` stay.
  - >-
    host_section, host_plan, cdi_holds and gpu_health modules - a task fails with "Unsupported parameters" for an option
    that only bcd's roles and playbooks set: ``node_spec``, ``if_converged``, ``rejected``, ``planned_changes``,
    ``describe_node``, ``describe_units`` or ``may_cordon``. Remove it. The results ``declined`` and ``node`` went with
    them.
minor_changes:
  - >-
    plan playbook - it takes the controller about half the CPU time. One task shows the diffs of the units and the
    holds, and only the last task reports a host that could not be planned.
