---
release_summary: >-
  A timer can keep a pool patched without a task file, and ``status`` shows which hosts are overdue. You declare which
  workloads maintenance may restart, and a run without a NodeSpec no longer removes what a control plane has set up.
  After the upgrade, run ``enroll`` on enrolled hosts, and then ``doctor``.
major_changes:
  - With ``bcd_reboot_update_system``, patch day updates the packages with apt, dnf or zypper.
  - >-
    ``bcd_maintenance_unattended`` supplies the defaults for a timer. Such a run continues past hosts that are down or
    drained, and fails if a host has had no patch for 45 days.
  - >-
    ``bcd_maintenance_servers``, ``bcd_maintenance_jobs`` and the container label ``bcd.dev/workload`` declare which
    workloads ``bcd_maintenance_restart_workloads`` may restart.
minor_changes:
  - The playbook ``status``, the report and the metrics show which hosts are patched.
  - The statistics of ``rollout``, ``reboot`` and ``reset`` have ``reasons``, with a code for each host that is skipped,
    waits or fails.
  - A maintenance window may have the day ``daily`` and the zone ``utc``.
  - The unit ``container-toolkit`` has the new settings ``defaultRuntime`` and ``version``.
  - With ``bcd_awx_node_specs``, AWX also gets templates that reboot and roll out from NodeSpecs.
  - With ``complete``, ``sign_spec`` signs a node's whole desired state.
  - The module ``rollout_state`` has the new option ``new_driver``.
  - The playbooks ``doctor`` and ``verify`` warn of the toolkit's ``no-cgroups = true``.
  - The example ``docs/examples/gpu_server.yml`` sets up a whole server, with Docker, the CUDA toolkit and DCGM.
  - A converged run imports less, and the controller remembers the program's digest in ``~/.ansible/bcd``.
breaking_changes:
  - >-
    **If a control plane sends complete specs, through AWX or as files**, set ``bcd_node_spec_complete: true`` in the
    inventory, and run ``enroll`` on hosts with the helper. Otherwise a run without a spec, such as AWX's
    ``bcd converge``, can still remove a host's units and holds until its next spec. On AWX, also rebuild the execution
    environment, run ``awx_setup`` with the new ``bcd_awx_image``, and grant the control plane *Execute* on the new
    templates ``bcd node specs reboot`` and ``bcd node specs rollout``. They need ``bcd_awx_node_specs``, and the
    latter also ``bcd_awx_rollout``.
  - >-
    **If a control plane removes units or holds**, it must raise the generation of its complete spec. To empty a node
    that has units, a spec with ``acknowledge`` must now say ``"host": []``. To hand a host over to the inventory, run
    ``converge`` once with ``-e bcd_converge_take_over=true -e bcd_devices_take_over=true``.
  - >-
    **If you named containers or services on bcd's advice**, they are stopped even while a training run is in them.
    Remove the names from ``bcd_maintenance_pause_containers`` and ``bcd_maintenance_pause_services``, and from their
    forms for one playbook, such as ``bcd_rollout_pause_containers``. List them in ``bcd_maintenance_servers`` instead,
    and set ``bcd_maintenance_restart_workloads: true``. That setting also restarts well-known servers, so preview your
    next run with ``--check``. Containers of Swarm, Nomad and ECS are no longer stopped even by name, so give those
    hosts ``bcd_maintenance_drain_tasks``.
  - >-
    **If bcd has installed kernels or headers with apt**, as ``bcd_reboot_update_driver`` does, they are marked as
    manually installed, and can fill ``/boot``. Run ``doctor``. If it warns of ``old-kernels``, run the command that it
    prints. Later kernels need only ``apt-get autoremove``, which ``bcd_reboot_update_system`` does not run.
  - >-
    **If a timer or an AWX schedule runs patch day**, it keeps working, but reports no overdue host. Set
    ``bcd_maintenance_unattended: true``, and remove ``bcd_maintenance_fail_on_skipped``, which would fail every run
    while a host is down or drained. Allow at least two hosts in ``bcd_maintenance_max_unavailable``, or in the AWX
    schedule's answer, which overrides it. If jobs run for over seven days, raise ``bcd_maintenance_max_drain_days``.
  - >-
    **If that timer patches a Slurm or Kubernetes pool**, it needs no window. Remove ``bcd_maintenance_window``, and
    copy ``bcd-patch.timer`` again or make the AWX schedule hourly.
  - >-
    **If you have your own update tasks**, ``bcd_reboot_update_system: true`` can replace them once no host has an
    unfinished patch. On apt, keep a task for ``apt-get autoremove``.
  - "**If you use the alert rules**, copy them again for ``BcdPatchOverdue`` and ``BcdLongDrain``."
  - >-
    **If a PodDisruptionBudget blocks until a Node's other pods have left**, set ``bcd_maintenance_evict_at_once``. A
    drain now evicts no other pod while one is protected.
  - >-
    The first ``converge`` rewrites the apt sources of ``repository: vendor`` with the suite ``./``, and updates the
    boot services that run bcd's code. It installs ``nvidia-smi`` if a packaged driver lacks it. A GPU that drives a
    desktop gets the component ``display``, unless you set ``components``.
bugfixes:
  - A run without a NodeSpec keeps the units and holds of complete specs, and an acknowledgement removes no unit.
  - >-
    With ``bcd_node_spec_complete``, a spec may have only ``acknowledge``, and ``"complete": false`` is obeyed.
  - The NodeStatus of a check run has ``inventory``, and advice in AWX names variables instead of a command line.
  - A plan no longer fails a new hold that depends on another change, such as a MIG layout.
  - As in 1.2.0, ``plan`` and ``verify`` emit all their events, ``bcd_verify`` is a failed result after a failure, and
    your own variable such as ``bcd_node_spec`` only gets a warning.
  - Superseded filters and lookups no longer announce their removal.
  - A printed command applies a remedy only to the hosts that need it, and drops check mode however it was spelt.
  - Maintenance reloads nginx and HAProxy only if an address has changed on their network, and says so.
  - A server that is paused by name must open its port again.
  - Where drains are kept, patch day takes the longest unpatched hosts first, and leaves another request's drain alone.
  - A Slurm node that someone else has drained is no longer patch day's canary, and is reported as still drained.
  - A drain no longer waits for Longhorn's instance manager as a job.
  - A rollback keeps the driver's packager. If the old version is gone, it installs the branch's newest.
  - A change between Ubuntu's and NVIDIA's driver packages no longer fails on files that both ship.
  - With ``repository``, Ubuntu's desktop drivers get NVIDIA's Fabric Manager.
  - The default of ``open`` no longer replaces a driver that is in use.
  - Adding ``cuda-keyring`` or another vendor's source after bcd no longer breaks apt, or removes a needed key or pin.
  - The check of the next boot finds GRUB's default entry on ZFS and when a pinned entry is gone, and its advice no
    longer ends kernel updates.
  - Each pass that installs packages refreshes the index, so a retry finds new packages.
  - A pass waits ten minutes for another pass instead of two, and ``apt-mark`` no longer fails it under another
    installer's lock.
