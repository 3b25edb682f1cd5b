---
release_summary: >-
  bcd is now safe by default: a run changes only what it names, takes nothing from running work, and passes only if its
  settings are in effect or just a reboot is missing. ``patch`` installs a new kernel while the host is still in
  service. **If you omitted** ``cdiOnly`` **to keep users from each other's GPUs, set it to true before you upgrade.**
  Steps 1 to 15 of the porting guide are for a site that follows the README of 1.7.0, and the rest go from the most
  common case to the rarest. After the upgrade, run ``enroll`` on enrolled hosts, and then ``doctor``.
major_changes:
  - >-
    patch playbook - it installs a new kernel, and builds its DKMS modules, before the drain. If that fails, the host
    fails in service and keeps its old kernel, where it used to stay down with a broken next boot. The kernel still
    waits for the outage if the update also changes the driver, if the drain may be kept, and under a timer with Slurm
    or Kubernetes.
  - >-
    Units and holds - an inventory, roles and tasks can share a host. Their settings merge, and a unit stays until you
    set it to ``absent`` or ``unmanaged``. ``exclusive: false`` is no longer needed.
  - >-
    Maintenance playbooks - ``rollout``, ``reboot`` and ``reset`` have the defaults of ``patch``: they drain, wait for
    Jobs, restart servers, and end no job or guest. You can delete ``bcd_maintenance_restart_workloads: true``,
    ``bcd_maintenance_wait_for_jobs: true`` and ``bcd_converge_spare_driver: true`` from the README's inventory.
  - >-
    Exit status - a run fails if a setting has no effect, a hold is not bound, or maintenance by hand skips a host.
    NodeSpecs still report their state in the NodeStatus.
# antsibull-changelog sorts a section's entries as text, so the numbers keep this order.
breaking_changes:
  - >-
    **01. If you copied the README's** ``job.yml``, copy it again. Its ``assignments: []`` now fails with "An empty list
    of assignments releases nothing", and the hold stays. If it has failed, release that hold once, with
    ``cdi_holds: {assignments: [{allocation_id: job_42}], state: absent}``. In a task of your own, name the hold in the
    same way, or add ``exclusive: true`` to release every hold as before.
  - >-
    **02. If you copied the README's** ``site.yml``, copy it again. The old play fails a host that needs a second
    reboot.
  - >-
    **03. If you omitted** ``cdiOnly`` **to keep users from each other's GPUs**, set ``cdiOnly: true`` on
    ``container-toolkit``. Without it, a new host lets any container take any GPU through ``NVIDIA_VISIBLE_DEVICES``. A
    host that accepts only CDI keeps that. The default is still true in a NodeSpec or FleetConfig, with bcd's device
    plugin, and through the helper unless root has set ``allow_non_cdi``.
  - >-
    **04. If you remove a unit by deleting it** from ``bcd_converge_units`` or ``units``, it now stays on the host, and
    ``{}`` removes nothing. Write ``absent`` in place of its settings, or ``unmanaged`` for the six units of step 39.
    ``bcd_converge_keep_units: false``, or ``keep_units: false`` for ``host_section``, removes units as before.
  - >-
    **05. If the role,** ``converge`` **or** ``host_section`` **fails for a unit that waits** as ``Busy`` or
    ``NotReady``, or for a reboot that cannot help, apply the fix that it prints. Such a run used to pass with a
    warning. To let it pass, set ``bcd_converge_fail_on`` or ``fail_on`` to ``failed``. NodeSpecs and check mode are not
    affected.
  - >-
    **06. If a play reboots on** ``reboot_now``, as the README's does, it now leaves a host up while a reboot would end
    a job, a hold's workload, a virtual machine, or a pod that has a GPU or is a job. To reboot regardless, test
    ``reboot_required``.
  - >-
    **07. If** ``rollout``, ``patch``, ``reboot`` **or** ``reset`` **fails with "was skipped"**, a run by hand has
    skipped a host, which used to exit 0. To let every skip pass, set ``bcd_maintenance_fail_on_skipped: false``. A host
    that an administrator has drained or cordoned, or that waits for its window, still passes.
  - >-
    **08. If you add hosts with** ``branch: auto``, a bare one gets the newest supported production or long-term branch,
    such as 595 instead of 610. With ``repository`` set, Debian gets that source's driver instead of its own 550. To
    give new hosts the branch that your older ones keep, set ``branch`` to its number.
  - >-
    **09. If a bare Ubuntu host prefers NVIDIA's repository**, as with ``cuda-keyring``, it now gets NVIDIA's packages,
    so that installing ``nvlink5`` no longer removes the driver. Under Secure Boot, a host without an enrolled key still
    gets Ubuntu's signed module. For Ubuntu's packages on every host, set ``packager: ubuntu-server`` on
    ``nvidia-driver``.
  - >-
    **10. If a host runs k3s or RKE2 without the** ``nvidia`` **runtime**, ``container-toolkit`` restarts that service,
    whose pods keep running. It fails if your own template leaves the runtime out. To leave them alone, set ``runtimes``
    without ``containerd``.
  - >-
    **11. If the README's** ``cdiOnly: false`` **fails a run**, ``mode = "cdi"`` in the toolkit's ``config.toml`` breaks
    ``docker run --gpus``. To keep that mode, delete ``cdiOnly``.
  - >-
    **12. If maintenance skips a host with "The reboot would end these jobs"** or "Cannot tell whether a job runs", note
    that a training run or a running notebook cell is now a job even without a GPU. To reboot regardless, add
    ``-e bcd_maintenance_ignore_declared_jobs=true`` to the command.
  - >-
    **13. If a host fails with "The service ... has failed" or "does not stay up"**, an enabled service worked before
    the host's reboot, and has failed or crashes in a loop since. It used to pass, so a patch that broke a database
    reached every host. To accept that, set ``bcd_maintenance_ignore_lost: [servers]``.
  - >-
    **14. If maintenance skips a host with "A reboot would lose"** a mount, add that mount to ``/etc/fstab``. It was
    mounted by hand, and a container, a pod, Docker's data or an enabled service uses it. They used to start on the
    empty mount point.
  - >-
    **15. If a driver change must wait on a host where only a display or a monitor uses the driver**, set
    ``bcd_converge_max_disruption: service``. ``bcd_converge_spare_driver: true`` no longer spares it, so the host gets
    the new packages and needs a reboot.
  - >-
    **16. If a host has the helper, the agent, the device plugin or the** ``bcd`` **command**, run ``enroll`` as root,
    or the role ``bcd_program`` if the host is not enrolled. Until then, a run without ``become`` fails with "bcd helper
    on this host is from another major release". After this release's first run, the other programs fail with "was
    written by a newer release", and repair nothing. The new helper refuses a 1.x collection.
  - >-
    **17. If** ``converge``, **the role or a module fails with "Driver ... stays"**, a job, server, container or pod
    uses the driver that it would replace. Run ``rollout``. To install the packages as before, set
    ``bcd_converge_spare_driver: false``, or ``spare_driver: false`` for a module. NodeSpecs are not affected.
  - >-
    **18. If** ``rollout`` **or** ``reset`` **must skip a host whose server has a GPU**, as before, set
    ``bcd_rollout_restart_workloads`` or ``bcd_reset_restart_workloads`` to false. They now stop a server such as vLLM
    and start it again, as ``patch`` does.
  - >-
    **19. If** ``reboot`` **skips a host with "The host is in use"**, a job runs on its GPUs. Without a request, the
    reboot used to end the job. To end it, add ``-e bcd_reboot_ignore_processes=true`` to the command. In the inventory,
    ``patch`` would obey that too.
  - >-
    **20. If you delete a setting from a task of a unit's module**, it now stays on the host, because a task adds its
    settings to those that the unit has. Remove it with ``state: absent``, or set ``exclusive: true``.
  - >-
    **21. If you delete a setting from** ``units``, or from a ``bcd_converge_units`` that a play, ``vars_files`` or a
    role sets, it now stays on the host. Move the variable to the inventory, or set ``bcd_converge_keep_units: false``,
    or ``keep_units: false`` for ``host_section``.
  - >-
    **22. If a unit's module fails for a wait**, such as a mistyped sysctl, a MIG layout on a busy GPU or a join without
    a token, apply the fix that it prints. To let it pass as before, register its result as ``unit`` and add
    ``failed_when: unit.reason is defined``.
  - >-
    **23. If** ``reboot`` **without a request must begin with a full wave**, add ``-e bcd_reboot_canary=100%``. It now
    begins with one canary, observes ``bcd_maintenance_soak``, and stops the pool if a node does not return to service.
  - >-
    **24. If** ``reboot`` **without a request must reboot a Node under its pods**, add
    ``-e 'bcd_reboot_drain=false bcd_reboot_wait_for_jobs=false bcd_reboot_ignore_processes=true'`` to the command. It
    now waits for the Node's Jobs, evicts its other pods, and skips the host if a PodDisruptionBudget refuses that.
  - >-
    **25. If** ``rollout`` **or** ``reset`` **skips a Node with "still has jobs"**, it has waited an hour for the pods
    of Jobs and pods without a controller. To evict them as before, set ``bcd_rollout_wait_for_jobs`` or
    ``bcd_reset_wait_for_jobs`` to false.
  - >-
    **26. If you count on a change to branch 560 or later to bring the open kernel module**, set ``open: true``. A host
    with the proprietary module now keeps it.
  - >-
    **27. If** ``health`` **fails a host as "sick (cannot compute)"**, its installed driver is not loaded, does not
    match its library, or lacks Fabric Manager. To let it pass as before, set ``bcd_health_fail_on``, or ``fail_on`` of
    ``gpu_health``, to ``replace``.
  - >-
    **28. If** ``doctor`` **fails a host for a driver that cannot compute**, or for a sick GPU although ``health`` has
    never run there, apply the fix that it prints. To only report failures, set ``bcd_doctor_fail_on``, or ``fail_on``
    of ``host_doctor``, to ``never``.
  - >-
    **29. If** ``reboot`` **stops with "reboot installs no updates"**, run the ``patch`` command that it prints.
    ``bcd_reboot_update_system`` or ``bcd_reboot_update_driver`` is true beside a request, or is an extra variable.
    ``patch`` also finishes an update, or a drain for one, that ``reboot`` began under an earlier release.
  - >-
    **30. If a timer or an AWX schedule patches with** ``reboot``, move it to ``patch``, even in the middle of a round.
    Delete ``bcd_reboot_request``, and set ``bcd_maintenance_unattended: true``. Rename ``bcd_reboot_update_*`` to
    ``bcd_patch_update_*``, and set one that you do not want to false. Then run
    ``sed -i 's/bcd[.]reboot/bcd.patch/; s/ -e bcd_reboot_request=[^)]*)//' /etc/systemd/system/bcd-patch.service`` and
    ``systemctl daemon-reload``. On AWX, give the template ``bcd patch`` the schedule, notifications, timeout and
    instance groups of ``bcd reboot``, and delete the old schedule.
  - >-
    **31. If maintenance skips a host with "A reboot would end these virtual machines"**, name those that may restart
    with the host, or their containers, in ``bcd_maintenance_servers``. ``rollout``, ``reboot`` and ``reset`` used to
    end them, and ``patch`` a guest in a container. ``bcd_reboot_with_holds`` does not override this.
  - >-
    **32. If you release a hold by dropping it from a list**, set ``exclusive: true`` on ``cdi_holds``, or
    ``bcd_devices_exclusive: true`` for the role and ``converge``. A task's list or a play's variable now releases
    nothing. The host's ``bcd_devices_assignments`` releases only its own holds: not a task's, nor one that an earlier
    release bound and the variable has not listed since.
  - >-
    **33. If a run fails for a hold that cannot be bound, or waits** as ``Busy`` or ``NotReady``, apply the fix that it
    prints. To let it pass as before, set ``fail_on: never`` on ``cdi_holds``, or ``bcd_devices_fail_on: failed`` for
    the role and ``converge``. NodeSpecs are not affected.
  - >-
    **34. If a release fails with "It cannot be released while"** a container runs, stop that container first. NodeSpecs
    are not affected.
  - >-
    **35. If you have edited the assignment of a bound hold**, the next run replaces the hold, or fails while its
    container runs. The edit used to be ignored with a warning, as it still is in a NodeSpec. To keep the hold as it is,
    undo the edit.
  - >-
    **36. If you read other tasks' devices from** ``cdi_devices`` of ``cdi_holds``, read ``cdi_devices`` of each entry
    of ``holds``. The result now has only the devices of the task's own assignments.
  - >-
    **37. If a workload manager gets "Permission denied" for a hold's env file**, set ``bcd_config_env_file_group`` to
    its group, and run ``enroll``. Only root and the group ``docker`` can read the file of a hold with an ``env``, also
    under a NodeSpec.
  - >-
    **38. If a plain hold fails with "this host has no CDI spec from NVIDIA"**, converge ``container-toolkit`` with
    ``cdi: true``. NodeSpecs are not affected.
  - >-
    **39. If** ``state: absent`` **fails with "Cannot be absent"**, write ``state: unmanaged``. ``hugepages``,
    ``nvidia_driver``, ``fabric_manager``, ``gpu_settings``, ``mig_layout`` and ``container_toolkit`` leave their work
    in place.
  - >-
    **40. If a task has** ``state: absent`` **and settings**, it now removes only those. To remove the whole unit, give
    no settings.
  - >-
    **41. If a task and the inventory both report a change on every run**, they give one sysctl, kernel module option or
    kernel argument different values, and the later one wins. Keep the setting in one of them.
  - >-
    **42. If you have** ``holdKernel: true`` **and the module is not prebuilt**, as with DKMS, the host now gets no new
    kernel. To keep its kernel updates, remove ``holdKernel``.
  - >-
    **43. If a run says "This host limits its driver by"** apt's preferences or dnf's versionlock, lift the pin, or name
    a driver that it allows. bcd used to override the pin. Now a first installation or a change of ``branch`` or
    ``version`` fails, and ``patch`` keeps the driver back, also for your ``nvidia-driver-pinning`` package.
  - >-
    **44. If a run says "repository is turned off in"** a file, turn that source on to get its packages. bcd used to
    turn its own source back on, and to add an enabled copy of yours, from which your upgrades then took packages such
    as NCCL. It now removes that copy.
  - >-
    **45. If a run fails because** ``defaultRuntime`` **or the toolkit misses a runtime**, make the printed change, or
    list only the other runtimes in ``runtimes``. This concerns ``defaultRuntime`` with Docker's snap, k3s, RKE2, k0s,
    MicroK8s or no runtime at all, and ``cdiOnly: true`` with Docker's snap. It also concerns a listed runtime without
    CRI or too old for the CDI spec, and a CRI-O whose crun the toolkit cannot find.
  - >-
    **46. If** ``reboot`` **must take a Slurm node that an administrator has drained**, add
    ``-e bcd_reboot_skip_drained=false`` to the command. It now leaves such a node alone.
  - >-
    **47. If an unattended** ``rollout``, ``reboot`` **or** ``reset`` **fails with "It has been skipped since"**, it has
    skipped that host for ``bcd_reboot_overdue_days``, by default 45. To let it skip for ever, set
    ``bcd_maintenance_fail_on_skipped: false``.
  - >-
    **48. If** ``state: drained`` **of** ``kube_node`` **or** ``slurm_node`` **fails** while pods or jobs remain, or the
    API server does not answer, raise ``timeout`` or retry. To let the next task run beside them as before, register the
    result as ``node`` and add ``failed_when: node.reason is defined``.
  - >-
    **49. If** ``kube_node`` **fails with "did not finish"**, it has waited for a Job's pod, a pod without a controller
    or one labelled as a job. To evict them as before, set ``wait_for_jobs: false``.
  - >-
    **50. If** ``slurm_gres`` **fails as** ``Busy``, the node has jobs, or is a GPU host without slurmd. To wait for the
    jobs, register the result as ``slurm`` and retry with ``until: slurm is succeeded``.
  - >-
    **51. If** ``slurm_gres`` **leaves a node drained for a task prolog**, set the printed ``TaskProlog`` in
    ``slurm.conf``.
  - >-
    **52. If** ``slurm_gres`` **fails with "a device that it would get is in use"**, a process outside Slurm computes on
    that device. Stop the process, or list its GPU in ``exclude``.
  - >-
    **53. If you delete** ``exclude`` **or** ``exclude_devices`` **from a task of** ``slurm_gres``, the last exclusions
    now stay. To give those devices to Slurm, set the option to ``[]``.
  - >-
    **54. If** ``k8s-join`` **fails for a setting that is not in effect**, make the printed change, or set the value
    that the worker has. It used to warn of a new ``apiServer`` or other ``taints`` on a member, a missing
    ``resolvConf``, and a join with another patch release than ``kubernetesVersion``.
  - >-
    **55. If** ``rollout`` **skips a worker during an upgrade of Kubernetes**, finish the upgrade first. ``k8s-join`` is
    ``progressing`` until then, and ``converge`` still passes.
  - >-
    **56. If a FleetConfig's host fails with "The section lacks this unit"**, the FleetConfig has dropped a unit whose
    removal would disturb workloads. Set the unit to ``absent`` or ``unmanaged`` in ``bcd_converge_overrides``.
  - >-
    **57. If a FleetConfig's host fails as** ``Busy`` **for its MIG layout**, run ``rollout``. A busy GPU keeps the
    pool's layout back, and the host used to be reported as converged.
  - >-
    **58. If a pool's** ``policy.kubernetes`` **has** ``gpu: device-plugin``, ``gpu: true`` **or** ``gpuApi: dra``,
    ``enroll`` now installs the device plugin, where it used to warn that a host has none. To stay without the plugin,
    set ``gpu: false`` there.
  - >-
    **59. If you enroll a new host without an authorized key, a member or a pin**, it gets no helper, which nobody could
    use. To install it regardless, or to get the ``bcd`` command without the agent, set ``bcd_enroll_helper: true``. A
    helper that is there is still upgraded.
  - >-
    **60. If a run fails with "The driver lacks"** one of the ``components``, the driver is from a ``.run`` file or
    another packager. Add the component with the driver's own tools, or set ``components: []`` for that host.
  - >-
    **61. If a run fails with "bcd cannot set the locks"**, remove ``hold`` and ``holdKernel`` for that host. Its driver
    is from RPM Fusion, ELRepo or negativo17.
  - >-
    **62. If** ``holdKernel`` **fails a run because it has no effect**, set it on ``nvidia-driver``, which overrules
    that of ``fabric-manager``. Beside a prebuilt driver that has no lock, it also needs ``hold: true``.
  - >-
    **63. If** ``governor`` **fails a run on a physical host without a frequency driver**, let the operating system
    control the frequency in the firmware's settings, or remove ``governor``.
  - >-
    **64. If** ``governor`` **fails a run because** ``power-profiles-daemon`` **resets it at boot**, run
    ``systemctl mask --now power-profiles-daemon``.
  - >-
    **65. If a sysctl fails a run because it cannot last**, remove it for that host. That is one that a running kubelet
    replaces, a ``vm.nr_hugepages`` that contradicts the unit ``hugepages``, or, with "The next boot does not set", one
    of a module that ``modprobe.d`` disables.
  - >-
    **66. If a kernel module's option fails a run**, correct or remove it. The module lacks that option, reverses that
    switch, or ignores it, as NVIDIA's open modules do ``NVreg_EnableGpuFirmware=0``. To keep that one, set
    ``open: false`` on ``nvidia-driver``.
  - >-
    **67. If time slicing fails a run because NVIDIA's device plugin offers each GPU once**, set ``sharing.timeSlicing``
    in the plugin's configuration.
  - >-
    **68. If time slicing fails a run because a GPU is in** ``EXCLUSIVE_PROCESS`` **mode**, run the ``nvidia-smi``
    command that it prints.
  - >-
    **69. If a power limit fails a run beside** ``persistenceMode: false``, set ``persistenceMode: true``. An idle GPU
    would lose the limit.
  - >-
    **70. If a run fails with "Persistence mode was not verified"**, ``nvidia-smi`` does not answer. Repair the GPU, or
    set ``bcd_converge_fail_on: failed``.
  - >-
    **71. If an entry of** ``gpus`` **fails a run because an earlier one hides it**, put the narrower entry first. This
    concerns ``gpu-settings`` and ``mig-layout``.
  - >-
    **72. If a new entry of** ``gpus`` **is refused with "would lose"**, it takes a GPU from a wider entry of
    ``gpu-settings`` and omits one of its settings. Repeat that setting in the new entry.
  - >-
    **73. If a run fails with "Ignored gpus"**, remove that entry of ``gpus``. It names a single GPU that ``vfio`` has
    taken.
  - >-
    **74. If** ``branch: auto`` **fails a host whose driver supports only an old card for the console**, and not the
    GPUs that compute, set ``branch`` to the number that the message names.
  - >-
    **75. If** ``branch: auto`` **fails a bare host with "the disabled dnf module nvidia-driver"**, run
    ``dnf module reset nvidia-driver``, or name a branch. bcd used to enable the module.
  - >-
    **76. If a run stops with "This is a chroot"**, set ``target: image``, or ``bcd_converge_target: image`` for the
    roles. It used to set sysctls and huge pages in the builder's kernel.
  - >-
    **77. If** ``converge`` **or a role stops for** ``bcd_maintenance_dry_run``, or for an extra variable such as
    ``bcd_reboot_dry_run``, use ``--check``, or unset the variable. They used to ignore it and change the host.
  - >-
    **78. If an unattended run fails with "Its dry run would keep this unattended run from changing any other host"**,
    remove the ``dry_run`` variable from the hosts that have it. Such a run used to change no host, and pass.
  - >-
    **79. If** ``rollout`` **fails with "The host has an unfinished change"**, run it without ``bcd_converge_only`` and
    ``--skip-tags``. It used to return the host to service without the unit that they left out.
  - >-
    **80. If you remove a unit through** ``bcd_converge_only`` **or** ``bcd_converge_known``, set it to ``absent`` or
    ``unmanaged`` instead. The first now fails with "the section lacks it", and the second leaves a task's unit alone.
    So do ``only`` and ``known`` of ``host_section``.
  - >-
    **81. If a package download fails through the proxy in a task's** ``environment``, add the mirror to ``no_proxy``
    there. The download is no longer repeated without the proxy.
  - >-
    **82. If an explicit** ``passthrough`` **of** ``iommu`` **requests a reboot** on a host whose IOMMU is on, the
    running kernel has the other mode. To leave ``true`` to a later boot, omit it.
  - >-
    **83. If** ``vfio`` **fails for a GPU that keeps the firmware's console**, as before Linux 6.0, add
    ``initcall_blacklist=sysfb_init`` to ``kernel-arguments``.
  - >-
    **84. If** ``hugepages`` **refuses a total on a host with NUMA nodes without CPUs**, such as a GB200, lower it to
    the pages that the CPUs need. All pages now go to the nodes with CPUs.
  - >-
    **85. If a MIG layout fails a run on a host without systemd**, the next boot would lose it. If you converge after
    each boot, set ``bcd_converge_fail_on: failed``.
  - >-
    **86. If a new hold fails as** ``device-unhealthy`` on a host where ``health`` has never run, its GPU is sick. To
    bind it regardless, set the health setting ``allow_holds``.
  - >-
    **87. If a new hold on a slot fails for the** ``replicas`` **of** ``gpu-sharing``, raise them, or set
    ``slot_count``. NodeSpecs are not affected.
  - >-
    **88. If a new Kubernetes hold fails with "Pods do not get the hold's"** ``cpus``, ``cpu_millis`` or ``env``, move
    those to the pod's spec. NodeSpecs are not affected.
  - >-
    **89. If a new plain hold fails with "No container could use"**, its CDI spec is too new for every runtime. Unset
    ``max_cdi_version``. NodeSpecs are not affected.
  - >-
    **90. If you pass** ``passthrough`` **or** ``instances`` **without assignments**, they are no longer ignored. Remove
    them from a task of ``cdi_holds`` that only acknowledges events. ``bcd_devices_passthrough`` fails the host until
    you set ``bcd_devices_assignments: []`` in the inventory.
  - >-
    **91. If a NodeSpec without** ``complete`` **is refused as** ``StaleGeneration``, raise its generation.
  - >-
    **92. If an inventory must replace the units or holds of a NodeSpec**, converge the host once with
    ``bcd_converge_take_over`` and ``bcd_devices_take_over`` set to true. A run without a spec now keeps those of every
    spec, also of one without ``complete`` or from ``bcd converge --spec``.
  - >-
    **93. If a host gets NodeSpecs and also units from tasks**, add those units to the spec. It now removes at once a
    task's unit that it lacks, even if that disturbs workloads.
  - >-
    **94. If** ``bcd converge`` **without a spec exits with 2 for a driver that is in use**, run ``rollout`` to change
    that driver.
  - >-
    **95. If a pool's** ``profile`` **is** ``null`` **or empty**, delete the key. It removed every unit, and the
    inventory and the schema now refuse it.
  - >-
    **96. If a task uses an option that only bcd's playbooks set**, remove it. ``host_section``, ``host_plan``,
    ``cdi_holds`` and ``gpu_health`` fail with "Unsupported parameters" for ``node_spec``, ``if_converged``,
    ``rejected``, ``planned_changes``, ``describe_node``, ``describe_units`` and ``may_cordon``, and no longer return
    ``declined`` or ``node``. The lookup ``converge_units`` refuses ``managed``.
  - >-
    **97. If a task records a rollout with** ``rollout_state``, leave that to the playbook ``rollout``. The module keeps
    the states ``absent`` and ``unplanned``. It refuses ``draining``, ``applying``, ``postponed``, ``failed``,
    ``rolling_back``, ``rolled_back``, ``done`` and ``planned``, and their options ``units``, ``run``, ``variables``,
    ``condition``, ``drained``, ``ignore_processes``, ``ignore_slurm``, ``reason``, ``check_source``, ``new_driver`` and
    ``remove_units``.
  - >-
    **98. If a variable of your own has the name of an option of** ``patch``, such as ``bcd_patch_window``, rename it.
    It now sets that option even if another variable's template mentions it, so ``bcd_patch_dry_run`` is no longer
    ignored there.
  - >-
    **99. If a host fails with "the host was set up without discovery"**, set ``bcd_fleet_discovery`` to true or false.
    Release 0.1.0 set it up, and a discovered label would add or remove a unit.
removed_features:
  - >-
    Filter plugins - the collection has no public filter any more, and the manual taught none. Calling one fails with a
    message that names its successor, if it has one. Removed are ``awx_problem``, ``awx_step``, ``fleet_report``,
    ``fleet_report_page``, ``from_host_section``, ``hosts_that_hold``, ``layout_waits``, ``plan_verdict``,
    ``reboot_elsewhere``, ``reboot_end``, ``reboot_plan``, ``reboot_stays_up``, ``reboot_turns``, ``rollout_assess``,
    ``rollout_obstacle``, ``rollout_pass``, ``rollout_plan``, ``rollout_report``, ``signed_body``, ``to_host_section``
    and ``unit_tags``. ``host_units`` is private and has lost its argument ``frozen_layout``, but its name still
    resolves, so inventories that AWX has synced from a FleetConfig keep working.
  - >-
    Lookup plugins - ``check_vars``, ``program``, ``role_var`` and ``rollout_options`` are removed, and ``host_labels``
    is private and has lost its option ``needed``. ``converge_units`` is the only public lookup.
  - >-
    host_gather, save_inventory and save_report modules - use the playbooks ``adopt``, ``plan`` and ``status``.
  - >-
    host_intent and host_reapply modules - verify a signed spec with ``host_plan``, or with ``cdi_holds`` in check mode.
    After a reboot, converge the host; the playbook ``reboot`` applies the waiting units itself.
  - >-
    rollout_state module - the results ``rollback_note`` and ``units``, which only its removed states returned.
  - >-
    bcd_converge role - ``bcd_converge_mode``. All units converge in one pass, and ``tasks`` is refused. Delete the
    variable.
  - >-
    bcd_devices role - ``bcd_devices_max_disruption``, which had no effect.
  - >-
    doctor playbook - the check ``driver-components``, which searched apt's history for packages that release 1.1.0 had
    removed. To restore such packages, set ``components`` on ``nvidia-driver``.
minor_changes:
  - >-
    nvidia-driver unit - the new setting ``packager`` selects ``ubuntu-server``, ``ubuntu-desktop``, ``distribution`` or
    ``nvidia``. Changing it is a driver change, with its rollout and rollback. ``adopt`` and ``state=gathered`` write it
    where the distribution has a choice.
  - >-
    nvidia-driver unit - with ``branch: auto``, the run prints the branch that a bare host gets, and why.
  - >-
    nvidia_driver module - add the option ``spare_driver``.
  - >-
    cdi_holds module, bcd_devices role - add ``state`` and ``exclusive``.
  - >-
    host_config module, bcd_config role - add ``env_file_group``.
  - >-
    status playbook - it lists the pools whose hosts run different driver branches.
  - >-
    plan and status playbooks - they list the units that a host has and the inventory lacks. ``host_section`` and
    ``host_plan`` return them as ``unlisted``.
  - >-
    plan playbook - it takes the controller about half the CPU time. One task shows the diffs of the units and the
    holds, and only the last task reports a host that could not be planned.
  - >-
    host_doctor module - it runs through the ``bcd`` program, as ``host_status`` does, and so takes a fraction of the
    time.
  - >-
    patch playbook - with ``bcd_patch_update_system: false`` and ``bcd_patch_update_driver: true``, it updates only the
    driver.
  - >-
    doctor and status playbooks - they report an installed ``bcd`` program of another major release.
  - >-
    awx_setup playbook - the workflow's last ``converge`` also follows a ``reboot`` job that has failed, so one host
    does not keep the others from finishing. Give the template ``bcd reboot`` a notification to learn of its failures.
  - >-
    host_section module, the units' modules - a wait for a reboot names the work that the reboot would end in
    ``running_work``.
  - >-
    bcd_converge and bcd_devices roles - the line that lists a host's changes names removed units and released holds, in
    place of the warnings about them.
  - >-
    holds - a host that release 0.1.0 set up now also keeps at most 10,000 undelivered events when root runs the pass.
  - >-
    Output - tables, progress lines, the fleet report and the helper's journal show a control character as an escape
    such as ``\x1b``, as the ``bcd`` command does.
  - >-
    Output - a ``config.toml``, kubeconfig or CDI spec that is refused for its encoding gets a message that names UTF-8.
security_fixes:
  - >-
    holds - every account could read a hold's ``env`` in its env file, and the lines of an env file that a workload
    manager had submitted through the helper. Only root and one group can now, and the first pass over a host's units or
    holds protects the existing files. Replace any secret that such a file had.
bugfixes:
  - >-
    README - its ``job.yml`` released every other hold, so a server could not restart and two jobs got the same GPU.
  - >-
    README - its play failed a host that needs two reboots, and rebooted a host under a job.
  - >-
    Maintenance playbooks - with Ansible on the server, or after a killed run, the paused workloads stayed stopped even
    after the reboot. The host now starts them once their mounts are back, and the next run verifies it. Workloads that
    an earlier release has paused still wait for that run.
  - >-
    Maintenance playbooks - after a reboot, a kubelet with the Static memory manager could fail with "the expected
    machine state is different from the real one". Every reboot now deletes ``memory_manager_state``, and so does the
    first boot after a change of ``hugepages``.
  - >-
    Maintenance playbooks - a training run was not recognized if its script has a dot or a capital in its name, such as
    ``finetune_qwen2.5.py``.
  - >-
    Maintenance playbooks - a viewer or tmux in a container or a service counted as a training run if one of its
    arguments was ``train.py`` or ``train``.
  - >-
    Maintenance playbooks - after a reboot, containers were started before a share that a service, cron or a boot script
    mounts, such as with rclone. bcd now waits for it, as for one in fstab.
  - >-
    Maintenance playbooks - if a Job outlasted the window, the only Kubernetes node of a pool stayed cordoned until its
    next window. The first run after the window now uncordons it.
  - >-
    Maintenance playbooks - a host whose GPU test still failed was listed as verified. The summary now names those GPUs.
  - >-
    Maintenance playbooks, node_specs playbook - a host with a space, a colon or a comma in its name was left out, and
    the run passed. The ``--limit`` of an advised command missed it too.
  - >-
    rollout and patch playbooks - a host without a working GPU passed as the canary, so a bad driver reached the next
    wave. The next host is now the canary.
  - >-
    rollout playbook - on a host whose patch had failed, refused settings gave "No change is needed" and exit status 0.
    The run now fails with the refusal. A host that is skipped, as for a cordon, shows its refusal too.
  - >-
    rollout playbook - a deleted pod kept its GPU in use, and blocked the host, while the kubelet still had its
    checkpoint entry and its directory.
  - >-
    rollout playbook - a rollback dropped the sysctls, modules and other settings that tasks had added to a unit since
    the rollout had begun.
  - >-
    patch playbook, nvidia-driver unit - the advice to set ``version``, as after a bad driver, led to a refusal with
    ``branch: auto``. It now says to set ``version`` instead of ``branch``.
  - >-
    patch playbook, nvidia-driver unit - on RHEL with precompiled kmods, the advice to converge with ``hold: false``
    installed a kernel without a module. Until NVIDIA offers that kmod, bcd says that the kernel waits for it.
  - >-
    patch playbook - after ``version`` of ``nvidia-driver`` was deleted or changed in the inventory, a host kept the old
    driver and was "Up to date". It now fails before its drain, and the run names ``converge`` or ``rollout``. A
    ``version`` that stays names the newer driver that it keeps back.
  - >-
    patch playbook - ``patch_dry_run: true``, without the prefix ``bcd_``, was ignored and the hosts were rebooted. It
    now stops the run, as the same slip does in the other maintenance playbooks.
  - >-
    patch playbook - after one run with the controller's clock ahead, scheduled runs patched no host until that date,
    and reported none as overdue. A date in the future now counts as unknown, also in ``status`` and the metrics.
  - >-
    patch playbook - the advised command for an unfinished patch lacked its request and its ``update_system`` or
    ``update_driver``, so it could install more than that patch had asked for.
  - >-
    patch playbook - if you had turned off the driver's source, it advised another branch. It now names the source's
    file, and so do the errors about a missing Fabric Manager or a driver for a rollback.
  - >-
    converge playbook - it needed two runs to release a hold and change the MIG layout of its GPU.
  - >-
    converge playbook - with ``--tags``, the advised retry of a failed rollout selected only the tagged units.
  - >-
    converge playbook - with ``--skip-tags``, a run that removes the units that the inventory lacks left ``vfio`` and
    ``kernel-arguments`` on the host.
  - >-
    adopt playbook - following its note to disable a MIG boot service lost all MIG devices at the next boot. The
    inventory now has the layouts.
  - >-
    awx_setup playbook - a run without ``bcd_awx_credentials`` detached the templates' credentials. They now stay, and
    only an empty list detaches them.
  - >-
    doctor playbook - it reported nothing about an added GPU that the loaded driver does not support.
  - >-
    bcd_converge role - ``bcd_converge_units`` in ``host_vars``, a second play with the role, or a mistyped label of a
    FleetConfig took a worker out of its cluster.
  - >-
    bcd_converge role - after an uninstall or the loss of the state files, the first run dropped the sysctls and kernel
    modules that tasks had set.
  - >-
    bcd_converge role - a message with the words "unit in only" had ``bcd_converge_only`` in place of the word "only".
  - >-
    The units' modules - a second task undid the first at the next boot, such as its power limit.
  - >-
    nvidia-driver unit - an old card for the console, such as a GT 710, gave a bare host branch 470 or blocked every
    named branch. It now stays without a driver, and neither ``verify`` nor ``bcd_gpus_expected`` counts it as missing.
    With a named branch that does not support it, every GPU unit skips a host that has no other GPU, unless the card has
    a driver.
  - >-
    nvidia-driver unit - with a negative apt pin on a dependency of the newest driver, the run failed with "held broken
    packages". ``branch: auto`` now takes a driver that apt can install.
  - >-
    nvidia-driver unit - with ``hold``, bcd took a dnf versionlock that you had set before the first installation for
    its own, and a patch lifted it.
  - >-
    nvidia-driver unit - ``branch: auto`` removed a bare host's ``nvidia-driver-pinning`` package or switched its dnf
    stream, and installed another branch. It now follows them. A named branch replaces them only if they exclude it, and
    warns.
  - >-
    nvidia-driver unit - in an LXC guest, a run failed, or installed kernel headers, DKMS and another driver than the
    hypervisor's. It now installs nothing, checks that the libraries match, and locks their packages.
  - >-
    nvidia-driver unit - a vGPU guest without a driver got the datacenter driver, which cannot run there. It is now
    refused.
  - >-
    nvidia-driver and mig-layout units - a change left the GPU units of other tasks undone, such as the CDI spec or the
    power limit. The run applies them again.
  - >-
    GPU units - ``fabric-manager``, ``gpu-settings``, ``mig-layout`` and ``gpu-sharing`` waited for ever on a host
    without a GPU. They skip it when ``nvidia-driver`` does.
  - >-
    GPU units - bcd no longer queries nvidia-smi for ``driver_version``, which driver 610 deprecates.
  - >-
    kernel-modules unit - ``nvidia_peermem`` and the driver's other modules failed on a host without a GPU. They are
    left out when ``nvidia-driver`` skips the host.
  - >-
    sysctl unit - the parameters of a module that loads late, such as ``nf_conntrack``, were lost at the next boot. The
    boot now loads the module first.
  - >-
    hugepages unit - on GB200, two thirds of the pages landed in the GPUs' memory.
  - >-
    hugepages unit - it advised a reboot for pages that the kernel would ignore because of another argument. It now
    names that argument.
  - >-
    vfio unit - libvirt did not find a new hook until you restarted it. The unit now reloads it.
  - >-
    container-toolkit unit - with no settings, ``docker run --gpus all`` started its container without a GPU.
  - >-
    container-toolkit unit - pods of a k3s or RKE2 that had started before the toolkit's installation had no ``nvidia``
    runtime.
  - >-
    container-toolkit unit - in an unprivileged LXC guest, ``docker run --gpus`` failed with
    ``bpf_prog_query(BPF_CGROUP_DEVICE) failed``. The unit now sets ``no-cgroups``.
  - >-
    container-toolkit unit - with CRI-O's own packages, pods with the ``nvidia`` RuntimeClass did not start, because it
    found no crun.
  - >-
    k8s-join unit - pods got no network if containerd looked for CNI plugins in an empty directory other than
    ``/usr/lib/cni``, such as ``/usr/libexec/cni``.
  - >-
    holds - a truncated ``restore-holds.py`` was never rewritten.
  - >-
    holds - the error for an invalid ``cpus`` or ``mems`` did not name the hold.
  - >-
    Packages - with apt 3 and Apport, a preview could leave the crash report ``/var/crash/apt-edsp.0.crash``.
