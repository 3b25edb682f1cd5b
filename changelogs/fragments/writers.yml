---
breaking_changes:
  - >-
    bcd_converge role, converge playbook, host_section module - a unit that you delete from ``bcd_converge_units`` or
    ``units`` stays on the host, and ``{}`` removes nothing. Set the unit to ``absent`` or ``unmanaged``, or set
    ``bcd_converge_keep_units`` (``keep_units`` for the module) to false.
  - >-
    bcd_converge role, host_section module - a setting stays if you delete it from ``units``, or from a
    ``bcd_converge_units`` that a play, ``vars_files`` or a role sets. Move the variable to the inventory, or set
    ``bcd_converge_keep_units`` (``keep_units`` for the module) to false.
  - >-
    the units' modules - a task adds its settings to those that the unit has, so one that you delete from the task
    stays. Remove it with ``state: absent``, or set ``exclusive: true``.
  - >-
    the units' modules - ``state: absent`` with settings removes only those. To remove the whole unit, give no settings.
  - >-
    hugepages, nvidia_driver, fabric_manager, gpu_settings, mig_layout and container_toolkit modules - ``state: absent``
    fails with "Cannot be absent", because it left their work in place. Write ``state: unmanaged``.
  - >-
    sysctl, kernel_modules and kernel_arguments modules - a task that gives a setting of the inventory another value
    wins, and both report a change on every run. Keep the setting in one of them.
  - >-
    bcd_converge role, host_section module - ``bcd_converge_only`` or ``only`` fails with "the section lacks it" for a
    unit that it used to remove, and ``bcd_converge_known`` or ``known`` leaves a task's unit alone. Set the unit to
    ``absent`` or ``unmanaged``.
  - >-
    fleet inventory - a host fails with "The section lacks this unit" if the FleetConfig has dropped a unit whose
    removal would disturb workloads. Set the unit to ``absent`` or ``unmanaged`` in ``bcd_converge_overrides``.
  - >-
    fleet inventory, fleet-config schema - a pool's ``profile`` may no longer be ``null`` or empty, because that removed
    every unit. Delete the key.
  - >-
    NodeSpecs without ``complete`` - an older generation is refused as ``StaleGeneration``, and a run without a spec
    keeps the spec's units. Raise the generation, or set ``bcd_converge_take_over`` for one run.
  - >-
    NodeSpecs - a spec removes at once a task's unit that it lacks, even if that disturbs workloads. Add the unit to the
    spec.
minor_changes:
  - >-
    bcd_converge role, host_section module - ``absent`` or ``unmanaged`` in place of a unit's settings removes the unit.
  - >-
    plan and status playbooks - list the units that a host has and the inventory lacks. host_section and host_plan
    return them as ``unlisted``.
bugfixes:
  - agent - it carried out a change whose task had failed, once the GPUs were idle.
  - >-
    bcd_converge role - ``bcd_converge_units`` in ``host_vars``, a second play with the role, or a mistyped label of a
    FleetConfig took a worker out of its cluster.
  - >-
    the units' modules - a second task undid the first at the next boot, such as its power limit.
  - >-
    nvidia-driver and mig-layout units - a change left the GPU units of other tasks undone, such as the CDI spec or the
    power limit. The run applies them again.
