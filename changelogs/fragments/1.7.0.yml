---
release_summary: >-
  Fixes for the hosts that sites already have: Ubuntu's retired driver branches, hosts without a GPU, k3s, full disks,
  small clusters and AWX. ``branch: auto`` keeps a host's driver, and ``make test-hardware`` tests bcd on a real GPU.
  After the upgrade, run ``enroll`` on enrolled hosts, and then ``doctor``.
minor_changes:
  - >-
    bcd capture - a capture from an earlier release still replays when bcd queries more fields of nvidia-smi. A field
    that the capture lacks has no value.
  - >-
    bcd_converge role - ``bcd_converge_status.converge_again`` says whether a unit waits for a reboot or a prerequisite.
  - >-
    bcd_converge role and the units' modules - the new result key ``reboot_now`` says whether to reboot now. Unlike
    ``reboot_required``, it is false if the next boot is broken, or if the last reboot had no effect.
  - >-
    GPU selectors - a PCI ID such as ``10de:2330`` selects every GPU that has it. Units accept the ID of a selected
    GPU's audio function beside it, so the list of ``vfio-pci ids=`` can be copied.
  - >-
    host_doctor - the check ``daemon-reload`` names the containers that report "Failed to initialize NVML: Unknown
    Error" after ``systemctl daemon-reload``.
  - >-
    host_info - each GPU has its ``pci_id``.
  - >-
    Maintenance playbooks - a real run sends and compiles the ``bcd`` program once for each host, instead of up to three
    times. A host of the run keeps it in ``/var/cache/bcd-hostconfig`` even if nothing is due.
  - >-
    Manual - "Getting started" takes one Docker or k3s server from its first driver to its monthly patch, also if
    Ansible runs on that server.
  - >-
    Messages - advice says "the extra variable NAME=VALUE" and "the inventory files", both in a shell and in a job of
    AWX. Whole commands still have ``-e``.
  - >-
    nvidia_driver module - with ``branch: auto``, a host keeps the driver that it has, and a bare host gets the newest
    branch for its GPUs. On enrolled hosts, run ``enroll`` first.
  - >-
    status playbook - the patch progress says "queued" instead of "waiting for a turn". The reason code is unchanged.
  - >-
    testing - ``make test-hardware`` runs the new molecule scenario ``hardware`` from a clone. It tests bcd on a spare
    host with a real GPU, and leaves captures and a table of results for a bug report.
security_fixes:
  - >-
    Packages - the password of a source that ``dnf config-manager --add-repo`` had named after its URL appeared in
    errors, notes and captures. It is now masked in the source's id and file name.
bugfixes:
  - >-
    AWX - jobs and the guide advised setting a variable in the inventory, where the next sync erased it from a host or a
    group. They now name the template's variables or the project's files.
  - >-
    AWX - the Output page cut a plan, a preview, a summary or a host's findings off after 1,024 characters. Long output
    is now spread over several events, and the callback ``pass_report`` prints the end of each long diff.
  - >-
    AWX - with the guide's ``bcd_report_dir``, ``plan`` and ``status`` failed on Kubernetes with "Cannot write the
    report". Remove that variable from ``bcd_awx_extra_vars``, or mount a volume as the guide now shows.
  - >-
    awx_setup playbook - with ``bcd_awx_slices``, the node after ``status`` or ``plan`` got the artifacts of one slice
    only, and the slices overwrote each other's reports. Those templates are no longer sliced. Run ``awx_setup`` again.
  - >-
    bcd_converge role - a unit's warning was printed although a later unit of the same run had removed its cause.
  - >-
    cdi_holds - a loop keeps only its last hold. The warning "Released the holds" now shows one task with all of them.
  - >-
    cdi_holds - a mapping for ``env`` gets a readable refusal. Ansible used to mask its values, such as every 0, in all
    output.
  - >-
    cdi_holds module and NodeStatus - after an edit of a bound hold, the result had lost ``advice``, and the status of a
    partial NodeSpec ``sections.devices.advice``. The key is returned again, beside the warning.
  - >-
    container_toolkit - ``docker run --gpus`` failed with "invoking the NVIDIA Container Runtime Hook directly" on a
    converged host whose ``config.toml`` has ``mode = "cdi"``. The run and ``doctor`` now name that line.
  - >-
    container_toolkit - if the site's own task wrote ``daemon.json``, Docker restarted in every run, and containers
    stayed stopped with "unknown or invalid runtime name" or "could not select device driver". The run now prints the
    keys for the site's file, and starts the containers with a restart policy that failed without them.
  - >-
    container_toolkit - in an unprivileged LXC guest, ``docker run --gpus`` failed with "failed to add device rules".
    The run and ``doctor`` now name ``no-cgroups = true``, and ``doctor`` and ``verify`` no longer advise against it
    there.
  - >-
    container_toolkit - on a host without a GPU, the unit restarted Docker and then waited for ever with "No NVIDIA
    driver is loaded". It now skips a host that ``nvidia-driver`` skips. Alone, or in an image, it installs as before.
  - >-
    container_toolkit - pods of a k3s or RKE2 that started before the toolkit was installed failed with ``no runtime for
    "nvidia" is configured``. The run and ``doctor`` now name the restart until the runtime is there.
  - >-
    converge playbook - the way to cancel a change that a rollout holds back named no command.
  - >-
    doctor playbook - a printed command lacked the run's inventory and login.
  - >-
    gpu_settings, mig_layout, gpu_sharing, fabric_manager, kernel_modules - settings for GPUs that the ``vfio`` unit has
    taken converged without a warning.
  - >-
    hugepages - a different ``vm.nr_hugepages`` in the ``sysctl`` unit was overwritten without a warning.
  - >-
    hugepages - after the advised restart, a kubelet with the Static memory manager failed with "the expected machine
    state is different from the real one". The warning now says how to remove its state file.
  - >-
    kernel_modules - the options of a blacklisted module converged without a warning.
  - >-
    kernel_modules - the refusal to blacklist a built-in module names ``initcall_blacklist``.
  - >-
    kernel_modules, kernel_arguments - ``NVreg_EnableGpuFirmware=0`` converged without a warning for the open kernel
    modules, which ignore it.
  - >-
    kube_node and maintenance playbooks - in a cluster of one node, a PodDisruptionBudget blocked the drain, and the
    advised ``evict_at_once`` did not help. The message now has the ``kubectl`` command that lifts the budget.
  - >-
    maintenance playbooks - a declared service that had failed was reported only after up to 21 minutes, while bcd
    waited for the servers that need it. It is now reported at once, unless systemd will start it again. So is a failed
    GPU client, and a container that Docker could not start.
  - >-
    maintenance playbooks - a host passed its checks if another host's machine began to answer at its address. It now
    counts as unreachable, and a run warns if one machine answers for two hosts of a pool from the start.
  - >-
    maintenance playbooks - a host was verified although a unit that had been converged now failed, such as
    ``kernel-modules`` with "Cannot load kernel module". It now fails with ``RestoreFailed``, unless
    ``bcd_maintenance_ignore_lost`` has ``units``.
  - >-
    maintenance playbooks - a run that made the ``when`` of its own import false printed no summary, and failed no host.
  - >-
    Maintenance playbooks - MicroK8s's control nodes, k0s's controllers without a Node and kubespray's etcd hosts were
    treated as workers, so several could be down at once. A stopped k3s or RKE2 server now counts as a control node too.
  - >-
    maintenance playbooks - on ansible-core 2.21 and newer, a host without ``ansible_connection`` could get the
    connection of another host, such as ``local``. A dead host then looked available, and the budget was exceeded.
  - >-
    maintenance playbooks - under AWX, a job with host names in ``bcd_hosts`` did not count the other hosts without
    ``bcd_pool``, so it could exceed the disruption budget or take down a second control node.
  - >-
    mig_layout - its removal warned that MIG layouts stay in place even if the host had none.
  - >-
    nvidia_driver module - a branch that Ubuntu has retired, such as 570, got no driver, with advice to pin its version.
    bcd now takes a real build, also with ``repository: vendor``, or names the next branch. A host on such a branch gets
    a warning.
  - >-
    nvidia_driver module - for a driver from a ``.run`` file whose module is missing, the error advised setting
    ``version`` even if it was set.
  - >-
    nvidia_driver module - if only the default of ``open`` asked for a driver that no source offers, the error blamed
    the branch. It now names ``open``.
  - >-
    nvidia_driver module - nouveau stayed blacklisted when no repository offered the first driver.
  - >-
    nvidia_driver module - the error "No repository on this host provides driver" listed package names. It now lists the
    branches that the host's sources offer.
  - >-
    nvidia_driver module - with RPM Fusion's driver, ``hold: true`` locked half of the packages, and ``dnf upgrade``
    failed. The next run lifts those locks, and warns of each setting that has no effect on such a driver.
  - >-
    Packages - an error of apt 3 ended at "Reached two conflicting decisions", without the reason.
  - >-
    patch and reboot playbooks - an update whose download fitted on the disk failed with ``No space left on device``,
    and left half a driver and stopped servers. It is now refused before the drain, and again before the servers stop.
    Check mode shows the refusal.
  - >-
    patch and reset playbooks - the command printed after a run by hand also took the hosts that the run had finished.
  - >-
    patch playbook - an unlocked driver left the branch in its settings once the sources had dropped or retired it. It
    now stays, and the run says how to move on.
  - >-
    patch playbook - it failed with "The update would remove" on a host that had the transitional packages of an earlier
    driver branch.
  - >-
    patch playbook - the advice for the controller's own host had no ``--limit``, so following it drained and rebooted
    workers that were already patched.
  - >-
    patch, reboot and rollout playbooks - a control node became the canary while its workers were still draining. It now
    waits as ``Queued`` until one of them has passed, or until they have reached ``bcd_maintenance_max_drain_days``.
  - >-
    patch, reboot and rollout playbooks - a control node went first, as the canary, in a downtime with all workers
    drained, if it had a sick GPU, or if it had missed a round. It now follows a worker.
  - >-
    patch, reboot and rollout playbooks - a host was rebooted into a kernel that lacked a module of ``kernel-modules``,
    ``k8s-join``, ``fabric-manager`` or ``vfio``, as when ``linux-modules-extra`` has no metapackage. The next-boot
    check now reports ``OtherModuleMissing`` and names the package. ``bcd_reboot_ignore_next_boot`` overrides it.
  - >-
    patch, reboot and rollout playbooks - a worker ended its long drain for a control node that could not use its place.
  - >-
    patch, reboot, rollout and reset playbooks - a control node with a long job stayed cordoned past
    ``bcd_maintenance_max_drain_days``, and the other control nodes were never patched.
  - >-
    playbooks - ``node_specs`` and ``uninstall`` stopped the site's playbook for missing input, although the ``when`` of
    their import was false for all hosts.
  - >-
    playbooks - an ``import_playbook`` of ``reboot``, ``patch``, ``rollout`` or ``reset`` crashed if its ``when`` was
    false for any host. Such a host is now left out as by ``--limit``, and still counts towards its pool's budget.
  - >-
    playbooks - if the ``when`` of their import was false for the first host, ``adopt`` and ``health`` failed with an
    undefined variable, and ``plan`` and ``status`` wrote no report.
  - >-
    README - ``job.yml`` kept its hold, so ``rollout`` and ``patch`` skipped the host, and it skipped its job if the
    hold waited. It now fails in that case, and always releases the hold.
  - >-
    README - its play rebooted a host in every run if a reboot could not help, as with the IOMMU off in the firmware. It
    now fails there. Replace your copy with the play in the README of the role ``bcd_converge``.
  - >-
    reboot and patch playbooks - after a boot, bcd waited 15 minutes for a ``docker compose up`` of which one container
    had exited.
  - >-
    reboot and reset playbooks - with ``--limit`` of a healthy host, they said only that nothing is left to do. They now
    print the command with ``bcd_reboot_request`` or ``bcd_reset_gpus``.
  - >-
    reboot playbook - the advice to use a new ``bcd_reboot_request`` for one host rebooted every host.
  - >-
    reboot playbook - with ``vfio``, every run rebooted a host whose firmware has the IOMMU off.
  - >-
    reset and reboot playbooks - the last lines advised another reset or reboot for a GPU that these had just not cured,
    even after "bcd does not try again". They now lead from a reset to a reboot, and then to the hardware.
  - >-
    reset playbook - a control node with a sick GPU was skipped with ``ControlNodeUnavailable`` until the patch timer
    had drained all other control nodes. It now waits as ``Queued``, and is next.
  - >-
    reset playbook - it said that nothing is left to do for a GPU that needs a reboot.
  - >-
    rollout and patch playbooks - on Ubuntu 26.04, a rollout of a locked prebuilt module failed with "Cannot plan the
    host", and a locked update was reported as a dependency conflict. bcd now always uses apt's classic solver.
  - >-
    rollout playbook - the preview said "Not removing sysctl" of settings that a task with ``exclusive=false`` had set.
  - >-
    rollout playbook - the printed rollback also changed hosts of other pools.
  - >-
    rollout playbook - the summary said "Do not use this GPU" of a host that was rolled back and verified.
  - >-
    rollout playbook and package installation - a driver or another package that did not fit on the disk was left half
    installed. It is now refused first, with the space that it needs.
  - >-
    rollout, reboot, patch and reset playbooks - a host that is skipped for a hold is told how to release it.
  - >-
    status, converge, plan and doctor playbooks - the command for one host's unfinished maintenance ran on the whole
    inventory. It now has ``--limit``, and stays on one line.
  - >-
    Units - a result lost the key ``advice`` if its advice had become a warning, as for an option of a built-in module
    or a ``defaultRuntime`` without effect. ``advice`` now also lists a unit's warnings.
  - >-
    vfio - a container that requests two GPUs no longer started after a rollout had moved one of them. The move now
    waits for it, and for a container whose GPU would get another index.
  - >-
    vfio - a GPU that shows the host's console stayed ``Busy``, and a rollout could not move it. It now moves at the
    next boot, and the console goes dark. Deselect such a GPU if the host needs its console.
  - >-
    vfio module - for a GPU without an IOMMU group, the error said "Add the iommu unit" on a host that had the unit.
