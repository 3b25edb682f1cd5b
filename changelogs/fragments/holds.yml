---
breaking_changes:
  - >-
    cdi_holds module, bcd_devices role - a hold that a task's list or a play's variable lacks stays bound, and
    ``assignments: []`` fails with "An empty list of assignments releases nothing". To release every hold that the list
    lacks, set ``exclusive: true``, or ``bcd_devices_exclusive: true`` for the role.
  - >-
    converge playbook - the host's ``bcd_devices_assignments`` no longer releases a hold that a task has bound, or that
    an earlier release bound and the variable has not listed since. To release those, set ``bcd_devices_exclusive:
    true``.
  - >-
    cdi_holds module - ``cdi_devices`` has only the devices of the task's own assignments. For all of the host, read
    ``cdi_devices`` of each entry of ``holds``.
  - >-
    cdi_holds module, bcd_devices role, converge playbook - a run fails if a hold cannot be bound, or waits as ``Busy``
    or ``NotReady``. NodeSpecs are not affected. To let it pass, set ``fail_on: never`` or ``bcd_devices_fail_on:
    failed``.
  - >-
    holds - outside a NodeSpec, a release fails with "It cannot be released while container ... is running". Stop the
    container first.
  - >-
    holds - outside a NodeSpec, an edited assignment replaces its hold, or fails while its container runs. It used to be
    ignored with a warning. To keep the hold as it is, undo the edit.
  - >-
    holds - outside a NodeSpec, a plain hold fails with "this host has no CDI spec from NVIDIA". Converge
    ``container-toolkit`` with ``cdi: true``.
  - >-
    holds - outside a NodeSpec, a new hold fails with "gpu-sharing has ... replicas" for a slot beyond them. Raise
    ``replicas``, or set ``slot_count``.
  - >-
    holds - outside a NodeSpec, a new Kubernetes hold fails with "Pods do not get the hold's" ``cpus``, ``cpu_millis``
    or ``env``. Move those to the pod's spec.
  - >-
    holds - outside a NodeSpec, a new plain hold fails with "No container could use" if its CDI spec is too new for
    every runtime. Unset ``max_cdi_version``.
  - >-
    holds - a workload manager that is neither root nor in the group ``docker`` gets "Permission denied" for the env
    file of a hold with an ``env``, also under a NodeSpec. Set ``bcd_config_env_file_group`` to its group, and run
    ``enroll``.
  - >-
    bcd_devices role - ``bcd_devices_passthrough`` without ``bcd_devices_assignments`` fails the host. It used to be
    ignored with a warning. Set ``bcd_devices_assignments: []`` in the inventory.
  - >-
    cdi_holds module - ``passthrough`` and ``instances`` apply in a task without ``assignments``, which used to ignore
    them. Remove them from a task that only acknowledges events.
minor_changes:
  - >-
    cdi_holds module, bcd_devices role - add ``state`` and ``exclusive``.
  - >-
    host_config module, bcd_config role - add ``env_file_group``.
security_fixes:
  - >-
    holds - every account could read a hold's ``env`` in its env file. Only root and one group can now, and the first
    pass over a host's units or holds protects the existing files. Replace any secret that an ``env`` had.
bugfixes:
  - >-
    README - its ``job.yml`` released every other hold, so a server could not restart and two jobs got the same GPU.
  - >-
    converge playbook - it needed two runs to release a hold and change the MIG layout of its GPU.
  - >-
    holds - a truncated ``restore-holds.py`` was never rewritten.
  - >-
    holds - the error for an invalid ``cpus`` or ``mems`` did not name the hold.
