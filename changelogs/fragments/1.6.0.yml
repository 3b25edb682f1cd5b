---
release_summary: >-
  Maintenance protects the control nodes of Kubernetes and Slurm, and verifies declared servers. Settings that have no
  effect get a warning, and an error prints its cause and its fix on separate lines. ``patch`` is quicker. After the
  upgrade, run ``enroll`` on enrolled hosts, and then ``doctor``.
breaking_changes:
  - >-
    **If a script passes a value with a space**, as in ``-e "bcd_patch_exclude=slurm*, containerd"``, Ansible drops the
    words after the space. A run that would change hosts now stops, and prints the quoted form. Use that, or delete
    those words to keep the old value.
  - >-
    **If you moved** ``group_vars`` **or** ``host_vars`` **from one inventory to another**, as an error of 1.5.0
    advised, copy them back. The first inventory has lost its variables, such as its reboot window.
  - >-
    **If you set** ``bcd_reboot_skip_drained: false`` **or** ``bcd_rollout_include_drained: true`` **for Kubernetes
    hosts**, the run now also maintains a Node without jobs that someone else has cordoned, and evicts its other pods.
    To leave such Nodes alone, set the variable only for Slurm hosts.
minor_changes:
  - >-
    all modules and playbooks - a task was slow to start on a host that had not cached the ``bcd`` program, as in a
    first ``--check``. The host compiled each imported module twice, and now does so once.
  - >-
    awx_setup playbook - the survey of ``bcd patch`` also takes ``bcd_patch_max_unavailable``. Run ``awx_setup`` again,
    or that variable in the inventory overrides the survey's answer.
  - >-
    bcd_converge role - when a second include removes the units of the first, the warning names
    ``bcd_converge_keep_units``.
  - >-
    bcd_converge role, host_section and host_plan modules - with the new ``bcd_converge_spare_driver`` (option
    ``spare_driver``), an edit of ``branch`` no longer breaks ``nvidia-smi`` and new containers on a host whose GPUs are
    in use. The driver waits, and the run prints the rollout command.
  - >-
    bcd_converge role, host_section and host_plan modules - the result has the new key ``state``, which is
    ``converged``, ``progressing`` or ``failed``.
  - >-
    converge and plan playbooks - a wait was one long paragraph. Its cause, the workloads in the way and its fix now
    each have a line.
  - >-
    converge and plan playbooks - a wait lists containers and processes once, instead of repeating "has a GPU" for each.
  - >-
    converge and plan playbooks - a failure or a wait that is the same for several GPUs is printed once.
  - >-
    converge playbook - "held back for a rollout" no longer quotes the whole earlier wait.
  - >-
    execution environments - ``ansible-builder introspect`` found no Python requirements for the collection. It now
    finds ``cryptography``, which ``sign_spec`` needs on the controller.
  - >-
    gpu_server.yml example - it now changes the driver of a host whose GPUs are idle, as ``converge`` does.
  - >-
    host_status module - ``devices`` has the new key ``advice``, with the warnings about holds. The ``status`` playbook
    prints them.
  - >-
    patch playbook - ``bcd_patch_window`` and similar names were refused with "Unknown variable". Every option now has a
    name with the prefix ``bcd_patch_``, which overrides ``bcd_reboot_*``.
  - >-
    patch playbook - ``--diff`` lists one package a line.
  - >-
    patch playbook - each host refreshed its package index and downloaded its updates three times. It now does so once,
    and again only after a wait.
  - >-
    patch playbook - a host that waits for its window or its turn no longer downloads its packages in every run of the
    timer.
  - >-
    patch, reboot and reset playbooks - an ordinary run prints no ``skipping`` tasks.
  - >-
    patch, reboot, rollout and reset playbooks - a failure was one long paragraph. Its cause, what is out of service and
    its fix now each have a line.
  - >-
    patch, reboot, rollout and reset playbooks - ``--check`` ended with a line such as "No host was rebooted". The
    preview now comes last.
  - >-
    unit modules - an entry of ``pending`` may have the new key ``details``, which lists the parts of its ``message``
    after the cause.
  - >-
    unit modules - a ``Busy`` entry of ``pending`` has the new key ``drainable`` if a rollout can end the wait.
bugfixes:
  - >-
    JSON schemas - ``fleet.json`` and a NodeStatus failed validation against an earlier release's schema. Both schemas
    now admit new keys and codes, so a copy from this release stays valid.
  - >-
    all modules and playbooks - the lines of a failed command's output were joined into one. They are now indented below
    the error's first line.
  - >-
    all playbooks - the ``fatal:`` line said only "The summary has the reason" or "The lines above have the reason". It
    now has the cause.
  - >-
    all playbooks - a run stopped with "bcd's playbooks do not get the variables" for a variable that it would not read,
    or for an import that its ``tags`` or ``when`` did not select.
  - >-
    all playbooks - a run with a second inventory stopped with "bcd's playbooks do not get the variables" because of the
    first one's ``group_vars``.
  - >-
    all playbooks - a unit's tag under ``[tags]`` in ``ansible.cfg`` failed playbooks such as ``status`` and ``patch``
    with "cannot select units".
  - >-
    all playbooks - on AWX, ``Next:`` advised variables that the template refuses, and the artifacts advised ``-e``.
  - >-
    ansible-test sanity - on ansible-core 2.16, the installed collection failed ``future-import-boilerplate`` and
    ``metaclass-boilerplate``, because its modules were checked as Python 2 code. The tarball now has
    ``tests/config.yml``, which declares Python 3.9 or newer.
  - >-
    ansible-test sanity - on ansible-core 2.16, ``pep8`` reported ``E704``, and ``pylint`` reported
    ``unnecessary-lambda`` and ``unbalanced-dict-unpacking``.
  - >-
    ansible-test sanity - on ansible-core 2.16, ``validate-modules`` reported ``invalid-documentation`` for
    ``gpu_verify``, and ``collections-no-underscore-on-deprecation`` for the private plugins.
  - >-
    bcd-patch.service example - systemd did not find an ``ansible-playbook`` from pipx or a venv. The example now has a
    full path, which you set in your copy.
  - >-
    bcd_agent role - the rollout that the agent advised for a new driver skipped a host with GPU containers.
  - >-
    cdi_holds module - the examples went on after a failed assignment. They now set ``fail_on``.
  - >-
    cdi_holds module and bcd_devices role - an edit of a bound hold, such as another GPU or other limits, was silently
    ignored. Every run now warns, and says how to change the hold.
  - >-
    cdi_holds module and bcd_devices role - a bound hold whose assignment names a device that the host lacks now gets a
    warning.
  - >-
    cdi_holds module and bcd_devices role - a device that stays held although ``slot_count`` or ``passthrough`` excludes
    it now gets a warning.
  - >-
    cdi_holds module and bcd_devices role - a hold was silently kept if the run lacked root, or if a malformed
    assignment named its device. It now gets a warning.
  - >-
    cdi_holds module and bcd_devices role - ``passthrough`` was silently ignored without assignments. It now gets a
    warning.
  - >-
    cdi_holds module and bcd_devices role - ``cpus``, ``cpu_millis`` and ``env`` of a Kubernetes hold reach no pod.
    Binding such a hold now warns.
  - >-
    cdi_holds module and bcd_devices role - for a whole GPU in MIG mode, "No device ... with edits was found" advised
    only to regenerate the CDI spec. It now advises a MIG device.
  - >-
    container_toolkit module - ``runtimes`` and ``default_runtime`` were silently ignored for a containerd whose CRI
    plugin is disabled. They now get a warning, unless the unit also configures Docker.
  - >-
    container_toolkit module - the warning that ``default_runtime`` has no effect appeared only in the first run.
  - >-
    container_toolkit module - the wait for containers said "let a rollout pause them", but printed no command.
  - >-
    converge and patch playbooks - "does not have a Release file" and "Failed to download metadata" showed only
    ``https://HOST/...``, so all PPAs looked alike. The error now names the file that defines the source.
  - >-
    converge and plan playbooks - a ``Busy`` wait advised a rollout that could not end it, as for a virtual machine's
    GPU, huge pages in use, an X server or a container that would lose its GPU.
  - >-
    converge playbook - a NodeStatus advised a rollout, but did not say that the rollout needs the same NodeSpec.
  - >-
    converge playbook - one run rebuilt the initramfs twice, with ``update-initramfs`` or ``dracut``, if both
    ``kernel-modules`` and ``nvidia-driver`` needed a rebuild. They now share one, which is listed among the last steps
    of ``kernel-modules``.
  - >-
    cpu module - ``governor`` was silently ignored on a host without cpufreq. It now gets a warning.
  - >-
    cpu module - ``governor`` was silently lost at boot on a host without systemd. It now gets a warning.
  - >-
    doctor playbook - the reboot that it advised for "A reboot has been pending" skipped a host with GPU containers.
  - >-
    documentation - SELinux denies a container its GPU without the boolean ``container_use_xserver_devices``, which the
    troubleshooting guide now names.
  - >-
    fabric_manager module - the warning that ``nvidia_driver`` overrules ``hold_kernel`` appeared only in the first run.
  - >-
    gpu_settings and mig_layout modules - an entry of ``gpus`` was silently ignored if an earlier entry matched its
    GPUs, or if the ``vfio`` unit had taken them. It now gets a warning.
  - >-
    gpu_sharing module - under MPS, a second user's clients hang until the first user's have ended. The first start of
    MPS and the documentation now say so.
  - >-
    gpu_sharing module - with time slicing, a second client fails on a GPU in EXCLUSIVE_PROCESS mode. Such a GPU now
    gets a warning.
  - >-
    gpu_sharing module - time slicing has no effect on pods while NVIDIA's device plugin gives each GPU to one pod. New
    settings now warn of that.
  - >-
    gpu_sharing module - a GPU that MPS skips because of MIG got only a note. It now gets a warning when the settings
    are applied.
  - >-
    hugepages module - pods did not see a resized pool, and libvirt found no usable hugetlbfs mount. The run that makes
    the change now names the service to restart.
  - >-
    iommu module - a change of ``passthrough`` on a host whose IOMMU is enabled looked applied. Every run now warns
    until the reboot that puts it into effect.
  - >-
    k8s_join module - a new ``api_server`` was silently recorded while the kubelet kept the old address. Every run now
    warns until the kubelet has another.
  - >-
    k8s_join module - the warning that the installed patch release differs from ``kubernetes_version`` appeared only in
    the first run.
  - >-
    k8s_join module - the kubelet does not start if a script enables swap at boot. Swap that neither fstab nor systemd
    enabled now gets a warning.
  - >-
    k8s_join module - the examples failed for lack of ``allowed_clusters``.
  - >-
    kernel_modules module - a misspelled option was reported as converged. A warning now says that the kernel module has
    no such parameter.
  - >-
    kernel_modules module - an option of a built-in module that the kernel does not show was mentioned only once. Every
    run now warns until the kernel's command line has it.
  - >-
    mig_layout module - the wait for a MIG mode that stays pending now quotes nvidia-smi's output.
  - >-
    mig_layout module - the wait for a container advised a MIG device that did not exist yet. It now says to remove the
    container, and to recreate it after the change.
  - >-
    nvidia_driver module - on Ubuntu's FIPS kernels, a run failed with "Cannot install the headers for
    linux-image-hmac".
  - >-
    nvidia_driver module - new kernels of Debian's ``linux-image-6.12-amd64`` came without their headers.
  - >-
    nvidia_driver module - a new ``nvidia-64k`` or ``nvidia-lowlatency`` kernel could come without
    ``linux-modules-extra``.
  - >-
    nvidia_driver module - "Cannot install" listed every package twice before the cause. It now names the first, and
    counts the others.
  - >-
    nvidia_driver module - "the lock on ... is not managed by bcd" listed every package twice, and its command ran into
    the next sentence.
  - >-
    nvidia_driver module - the messages for a kernel that is "kept back" or that lacks the driver's module listed
    several fixes. They now give the one that fits the host, with the branch or the pinned version.
  - >-
    patch and reboot playbooks - the timer rebooted a host in every run if its boot outlasted the timeout. A host that
    still has its patch is now only verified.
  - >-
    patch and reboot playbooks - ``bcd_reboot_ignore_failed`` was forgotten when its host was switched off or on.
  - >-
    patch and reboot playbooks - despite ``bcd_reboot_ignore_failed``, a host stopped its pool again if its Node was not
    Ready, its reboot had failed or had no effect, or its state file was unreadable.
  - >-
    patch and reboot playbooks - with the default budget, the printed command with ``bcd_reboot_ignore_failed`` ended in
    ``BudgetUsedUp``. The advice now includes the budget that the other hosts need.
  - >-
    patch and reboot playbooks - a healthy canary that its administrator had drained and switched off stopped its pool
    with ``CanaryFailed``.
  - >-
    patch and reboot playbooks - when a canary reported a GPU error after its patch, the next host failed with
    ``CanaryFailed``. The canary now fails and prints the way back to its old kernel, and the other hosts are skipped
    with that code.
  - >-
    patch and reboot playbooks - an unattended run repeated a host's failure for a day, although
    ``bcd_reboot_ignore_lost`` or a timeout had been changed as it advised.
  - >-
    patch and reboot playbooks - the failure for a lost mount advised a return to the old kernel.
  - >-
    patch and reboot playbooks - a host without a GPU printed "Testing the GPUs" and "Waiting for the GPU clients".
  - >-
    patch and reboot playbooks - during a long download, the progress line repeated the previous step.
  - >-
    patch and reboot playbooks - the update moved a driver that bcd does not manage to the newest branch, even one that
    does not support the host's GPUs. The driver now keeps its branch while a source offers it. Use ``rollout`` to
    change the branch.
  - >-
    patch and reboot playbooks - if the driver did not build for a new kernel, every later update failed, even with that
    kernel excluded. The first failure now prints how to go on without the kernel.
  - >-
    patch and reboot playbooks - a host that boots an older kernel on purpose never counted as patched, although its
    kernels were in ``bcd_patch_exclude``.
  - >-
    patch and reboot playbooks - a kernel that did not fit into ``/boot`` failed the update after the drain. Unless
    removing old kernels makes room, the host now fails before the drain, and names a kernel to remove or to exclude.
  - >-
    patch and reboot playbooks - a pattern in ``bcd_patch_exclude`` that matches no package, such as ``nvidia-.*``, was
    silently ignored. It now gets a warning.
  - >-
    patch and reboot playbooks - a refused update offered up to three fixes, such as "Or turn bcd_reboot_update_system
    off". It now gives one.
  - >-
    patch playbook - ``14.30`` in ``bcd_patch_since`` was read as 14:00. It is now refused, so write ``14:30``.
  - >-
    patch playbook - an update could remove the driver's signed module if it brought ``linux-modules-nvidia-fs``.
  - >-
    patch playbook - the preview did not name the new kernel when a Debian or Proxmox host moved to a backport.
  - >-
    patch playbook - the preview and the list of changes merged a 32-bit package, such as ``libc6:i386``, into the
    64-bit one.
  - >-
    patch playbook - the preview and the summary listed "0 packages" or "0 other packages".
  - >-
    patch playbook - a failed canary in ``bcd_reboot_ignore_failed`` was listed only as "Up to date". Its failure is now
    named too.
  - >-
    patch, reboot and rollout playbooks - a Node that "was cordoned outside bcd" could not be maintained.
    ``bcd_reboot_skip_drained=false`` and ``bcd_rollout_include_drained=true`` now work as on Slurm, and the cordon
    stays.
  - >-
    patch, reboot, rollout and reset playbooks - a budget above one took several Kubernetes control plane nodes down at
    once, and Slurm's controller rebooted while a worker was in maintenance. A control node now goes alone, after the
    workers.
  - >-
    patch, reboot, rollout and reset playbooks - a control node was taken down while another one was unavailable. It is
    now skipped with the new code ``ControlNodeUnavailable``.
  - >-
    patch, reboot, rollout and reset playbooks - a control node counted as verified although its etcd, kube-apiserver or
    slurmctld had not come back.
  - >-
    patch, reboot, rollout and reset playbooks - a host that takes over ten minutes to boot failed with "Timed out
    waiting for last boot time check". ``bcd_reboot_timeout`` now defaults to 1800 seconds instead of 600.
  - >-
    patch, reboot, rollout and reset playbooks - "Timed out waiting for last boot time check" gave no fix. It now says
    what to check, and how to raise the timeout.
  - >-
    patch, reboot, rollout and reset playbooks - a host counted as verified although a declared server without a GPU no
    longer ran. It now fails, unless ``bcd_maintenance_ignore_lost`` has ``servers``.
  - >-
    patch, reboot, rollout and reset playbooks - a reboot silently lost a disk that was mounted by hand, and its
    container started on an empty folder. The preview and the summary now name the mount.
  - >-
    patch, reboot, rollout and reset playbooks - one lost mount kept all containers stopped. The host still fails, but
    the containers that do not bind that mount start.
  - >-
    patch, reboot, rollout and reset playbooks - a host with an idle notebook kernel got the advice "let that work end",
    which never happens.
  - >-
    patch, reboot, rollout and reset playbooks - if a host used up the disruption budget during the run,
    ``BudgetUsedUp`` did not name the variable to raise.
  - >-
    patch, reboot, rollout and reset playbooks - the advice to exclude an unreachable host with ``--limit`` did not
    help, because the host still used up the budget.
  - >-
    patch, reboot, rollout and reset playbooks - a preview outside the maintenance window printed a command that would
    only wait. It now says that the window is closed, and how to begin at once.
  - >-
    plan, verify and health playbooks - "bcd's playbooks do not get the variables" stopped a run that changes nothing.
    It is now a warning, as under ``--check``.
  - >-
    reboot playbook - ``bcd_reboot_update_system`` and ``bcd_reboot_update_driver`` ignored ``bcd_patch_exclude``, and
    booted a kernel that the site had excluded. To install the excluded packages, pass ``-e bcd_patch_exclude=``.
  - >-
    reboot playbook - with both ``bcd_reboot_update_system`` and ``bcd_reboot_update_driver``, the last update in
    ``status`` lacked the driver's packages.
  - >-
    rollout playbook - a container whose only GPU moved to ``vfio`` was stopped and could not start again. Its host is
    now skipped with ``DevicesWouldBeLost`` until you remove the container or give it another GPU, unless
    ``bcd_maintenance_ignore_lost`` has ``devices``.
  - >-
    rollout playbook - a failed host that could not be repaired blocked its pool, and the run printed no way past it.
  - >-
    status playbook - "hosts have had a complete patch" hid that newer updates may be pending. It now says as of when
    the hosts are patched, and that ``patch --check`` shows newer updates.
  - >-
    sysctl module - ``net.netfilter.nf_conntrack_max`` and the parameters of ``br_netfilter``, IPVS, SCTP and NFS were
    silently lost at each boot, because their kernel module loads later. A warning now gives the line for
    ``kernel-modules``.
  - >-
    sysctl module - a value that the kubelet or kube-proxy overwrites when it starts, such as ``vm.overcommit_memory``,
    now gets a warning.
  - >-
    sysctl module - a value that containers with their own network do not inherit, such as ``net.core.somaxconn``, now
    gets a warning.
  - >-
    sysctl, kernel_modules and kernel_arguments modules - ``state: absent`` with ``exclusive: false`` and no settings
    removed nothing, and reported ``ok``. It now warns.
  - >-
    sysctl, kernel_modules and kernel_arguments modules - the removal of the whole unit wrongly advised ``exclusive:
    false``.
  - >-
    unit modules - a step that "succeeded but had no effect" hid its command's output, such as nvidia-smi's "Changing
    power management limit is not supported".
  - >-
    unit modules - ``state: gathered``, and the removal of a whole unit, silently ignored the task's settings. They now
    warn.
  - >-
    unit modules - a task with ``exclusive: false`` silently dropped earlier settings that its unit cannot merge. It now
    warns.
