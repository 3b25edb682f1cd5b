---
bugfixes:
  - >-
    patch playbook - ``patch_dry_run: true``, without the prefix ``bcd_``, was ignored and the hosts were rebooted. It
    now stops the run, as the same slip does in the other maintenance playbooks.
  - >-
    converge playbook - with ``--skip-tags``, a ``vfio`` or ``kernel-arguments`` unit that had left the inventory stayed
    on the host. It is now removed like any other unit that is not skipped.
removed_features:
  - >-
    bcd_devices role - ``bcd_devices_max_disruption``, which had no effect.
  - >-
    bcd_converge role - ``bcd_converge_mode``. All units converge in one pass, and ``tasks`` is refused. Delete the
    variable.
  - >-
    doctor playbook - the check ``driver-components``, which searched apt's history for packages that release 1.1.0 had
    removed. To restore such packages, set ``components`` on the ``nvidia-driver`` unit.
  - >-
    holds - a host that release 0.1.0 set up now also keeps at most 10,000 undelivered events when root runs the pass.
breaking_changes:
  - >-
    enroll playbook - it installs the device plugin in a pool whose ``policy.kubernetes`` has ``gpu: device-plugin``,
    ``gpu: true`` or ``gpuApi: dra``, where it used to warn that a host has none. To stay without the plugin, set
    ``gpu: false`` there.
  - >-
    fleet inventory - a host that release 0.1.0 set up fails with "the host was set up without discovery" where it used
    to warn that a discovered label would add or remove a unit. Set ``bcd_fleet_discovery`` to true or false.
  - >-
    modules - a package download that fails through the proxy in a task's ``environment`` is no longer repeated without
    it, so the task fails. Add the mirror to ``no_proxy`` there.
