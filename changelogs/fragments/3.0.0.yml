---
release_summary: >-
  ``patch`` and ``rollout`` build NVIDIA's module before the drain, and a kernel that fails no longer keeps a host's
  servers down. No reboot ends a job, with or without a GPU. A hold can ask for any free GPU, several inventories and
  roles can share a host, and a GPU that fails its test gets no new work. A site that follows the README of 2.0.0 has no
  step to take in advance. After the upgrade, run ``enroll`` on enrolled hosts, and then ``doctor``.
major_changes:
  - >-
    patch and rollout playbooks - with apt, they build NVIDIA's module before the drain, so a failed build costs no
    outage.
  - >-
    Holds - ``count`` and ``profile`` let the host choose free, healthy devices, which the result has as ``chosen``.
    Outside a NodeSpec, ``binding`` defaults to ``BINDING_HOLD``.
  - >-
    Writers - ``bcd_writer`` names an inventory or a role. It then removes its own settings and holds when it no longer
    lists them, and leaves those of other writers alone.
  - >-
    gpu_verify - the CUDA test checks all free memory and every multiprocessor, on all GPUs at once, and returns
    ``speeds``.
minor_changes:
  - >-
    nvidia_driver - ``branch: auto`` gives a bare host no branch with under six months of support left, if the sources
    offer a longer one. Until March 2027 that is 580 instead of 595, where 620 is not offered.
  - >-
    nvidia_driver - an LXC guest gets the libraries of the hypervisor's driver version, and follows a change of that
    version. They come from ``repository`` if its own sources lack them.
  - >-
    patch playbook, host_doctor, host_status - they warn if NVIDIA has ended the driver's branch, and name the branches
    to roll out. The doctor's check is ``driver-branch``, and the status has ``ended_branch``.
  - >-
    Health checks - a GPU that needs its third repair within seven days has the verdict ``replace``.
  - >-
    Health checks - ``status`` and the agent check the GPUs without an earlier ``health``, and ``converge`` notices a
    missing GPU.
  - >-
    testing - ``make check-gpu`` checks bcd on a real GPU, and changes nothing.
  - >-
    Holds - a container can request a plain hold as ``bcd.dev/gpu=<allocation_id>``. The next ``converge`` or task adds
    that name to each existing hold.
  - >-
    Holds - with ``expires``, a task's hold gives way once it is idle, so an interrupted job keeps no GPU.
  - >-
    Maintenance - a rootless Podman container on a hold is paused like root's, if its user lingers.
  - >-
    status playbook - it ends with one table of all GPUs, with each owner's account and memory, in place of each host's
    lists of GPUs and holds. The HTML report has it too, and ``fleet.json`` and ``host_status`` as ``gpu_usage``.
  - >-
    doctor - the check ``python`` says why tasks are slow under an interpreter that other accounts can modify.
  - >-
    doctor - the check ``boot-order`` names an ordering cycle of systemd that includes a service of bcd.
  - >-
    bcd_converge role - ``tasks_from: with_reboots`` reboots a host as its units need, and replaces the tasks that a
    play had to copy from the README.
  - >-
    Maintenance - ``process:NAME`` in ``bcd_maintenance_servers`` or ``bcd_maintenance_jobs`` declares a program.
  - >-
    Maintenance - the skip for a job names its process, its user and the evidence. ``kube_node`` returns them as
    ``work``.
  - >-
    Overrides - every ``bcd_converge_overrides_*`` variable is a layer. The layers merge in the order of their names,
    and ``bcd_converge_overrides`` last. With a signed spec, ``bcd_converge_overrides: {}`` excludes them all.
  - >-
    Writers - a literal null in ``bcd_converge_units`` removes a key, whoever set it, unless a NodeSpec did.
  - >-
    Writers - a run names each setting that it removes.
  - >-
    plan and status playbooks - they show the settings of other writers, and who set each.
breaking_changes:
  - >-
    01. If the helper refuses every request after the upgrade, or the agent still repairs a dropped unit, the host has
    the program of 2.0.0. Run ``enroll`` again.
  - >-
    02. If a host with a plain hold is now patched, rolled out, rebooted or reset, that is the new default. To skip such
    hosts as before, set ``bcd_maintenance_keep_holds: false``.
  - >-
    03. If a playbook now skips a host, or ``reboot_now`` is false, for a program that never ends, that program works
    and no boot starts it again. Add the name that the message gives to ``bcd_maintenance_servers``.
  - >-
    04. If ``branch: auto`` now gives a new host an older branch than its pool has, the pool's ends within six months.
    To keep the pool alike, name its branch.
  - >-
    05. If the agent no longer repairs a unit, or ``patch`` no longer updates a driver, its writer has dropped it, and
    ``converge`` names it. List the unit in the inventory again.
  - >-
    06. If ``doctor`` now fails with ``bcd_doctor_fail_on: warning``, NVIDIA may have ended the host's driver branch.
    Roll out the branch that it names.
  - >-
    07. If maintenance now fails for a host whose GPUs were already broken, none of them works, or ``reboot`` or
    ``reset`` has left one that needs another run. Follow the printed command.
  - >-
    08. If maintenance now fails for a host that has returned slower, it has fewer PCIe lanes, a lasting slowdown, half
    of its speed or a slower RDMA port. To accept that, add ``speed`` or ``rdma`` to ``bcd_maintenance_ignore_lost``.
  - >-
    09. If a GPU now gets no new hold after ``verify``, or with ``cordon`` its host is cordoned, it has failed its test.
    Reset it, or clear it with ``bcd_health_clear``.
  - >-
    10. If ``verify`` now fails for a GPU that passes its test, ``health`` finds it sick. To only test, add ``health``
    to ``bcd_verify_skip``.
  - >-
    11. If ``reset`` now fails with the verdict ``replace``, the GPU needs its third repair within seven days. Replace
    it, or clear it with ``bcd_health_clear``.
  - >-
    12. If a host now reboots into its running kernel and returns to service after a failed patch, its new kernel is
    broken. The run still fails, and prints the command that brings that kernel back.
  - >-
    13. If a key or a hold that you delete now stays, or an empty list of assignments fails the run, its variable comes
    from ``set_fact`` or ``include_vars``, which only add. Pass it in the ``vars`` of the role's call, beside a name in
    ``bcd_writer``. Run that once with the key or the hold, and then delete it.
  - >-
    14. If a setting that two writers list leaves the host when one deletes it, that writer had listed it last. Run the
    other writer again.
  - >-
    15. If a run now removes a key that another writer has set, ``bcd_converge_units`` or an override has null for it,
    an override has a shorter list, or ``gpus`` is ``[]``. To leave it alone, delete that line.
  - >-
    16. If ``reboot_now`` is now false for a mount, a workload uses it and no boot mounts it. Add it to ``/etc/fstab``.
  - >-
    17. If ``patch`` fails with "The update would remove" on a host with ``packager`` and another packager's source,
    such as that of ``cuda-keyring``, the host lacks the new pin. Run ``converge`` before ``patch``.
  - >-
    18. If the device plugin now withholds a sick GPU on a host where ``health`` never ran, recover the GPU. To offer it
    anyway, clear it with ``bcd_health_clear``, or set the health setting ``monitor: false``.
  - >-
    19. If ``container-toolkit`` now waits with "CRI-O has not started" or "has no nvidia runtime for its pods", that
    runtime gives no pod a GPU. Follow the message, or list only the other runtimes in ``runtimes``.
  - >-
    20. If ``patch`` or ``reboot`` now runs DCGM, ``bcd_verify_dcgm_level`` is set. To keep it to ``verify``, pass the
    variable only to that playbook.
  - >-
    21. If a NodeSpec that stayed ``PROGRESSING`` is now ``FAILED``, and ``converge`` fails for its host, no retry could
    have applied it. Fix the cause that its ``message`` names, and send it again.
  - >-
    22. If ``events`` of ``cdi_holds`` lacks those of other or earlier holds, a task now gets only its own. Add
    ``acknowledge: []`` to get all.
  - >-
    23. If a host with ``[host] units = false`` now binds holds, or its agent repairs holds and checks its GPUs, that
    key no longer turns all of bcd off. To keep bcd from the host, disable ``bcd-agent.timer`` and
    ``bcd-helper.socket``, and leave it out of ``bcd_hosts``.
  - >-
    24. If an LXC guest's packaged NVIDIA libraries are now replaced, they did not match the hypervisor's driver. To
    manage them yourself, remove ``nvidia-driver`` from the guest's units.
  - >-
    25. If a task with ``state: absent``, ``exclusive: false`` and no settings now removes its unit, it used to do
    nothing. Delete the task, or list the settings to remove.
  - >-
    26. If a variable of your own is now merged over the units, its name begins with ``bcd_converge_overrides_``. Rename
    it.
  - >-
    27. If an ``env`` line is now refused, its key has a colon or a space, as in ``TOKEN: abc=``. Write ``TOKEN=abc=``.
  - >-
    28. If a run now stops at a line of ``/etc/bcd/config.toml``, that line is not TOML 1.0, as with ``007``, a no-break
    space or a trailing comma in an inline table. Correct it. What ``host_config`` wrote needs no edit.
removed_features:
  - >-
    Roles - ``bcd_converge_mode`` and ``bcd_devices_max_disruption``, which had no effect, are now unknown variables.
security_fixes:
  - >-
    Captures - an ``env`` line such as ``TOKEN: c2VjcmV0==`` was shown up to its first ``=``.
bugfixes:
  - >-
    nvidia_driver - beside ``cuda-keyring``, a system upgrade replaced the packages of ``packager: ubuntu-desktop`` or
    Debian's with NVIDIA's, and ``converge`` swapped them back. Ubuntu's newer build likewise replaced those of
    ``packager: nvidia``.
  - >-
    patch playbook - with NVIDIA's packages of branch 535, every run downgraded ``nvidia-modprobe``, upgraded it again
    and rebooted the host.
  - >-
    patch playbook - if a kernel failed during the outage, the host's servers stayed down, and its next boot had no
    driver.
  - >-
    patch playbook - another installer's lock counted as a bad kernel and stopped the pool, and its
    ``/run/reboot-required`` was deleted.
  - >-
    patch playbook - after it had removed a broken kernel, it advised commands that needed that kernel.
  - >-
    patch playbook - the build for a new kernel took as much CPU as a job in another cgroup.
  - >-
    Health checks - after "cannot compute", holds still bound, no cordon followed, and ``status`` showed healthy GPUs.
  - >-
    Health checks - a copy of a disk on a machine with fewer GPUs, a resized virtual machine and a GPU under
    ``nvidia-smi drain`` were sick.
  - >-
    patch playbook - a host whose driver was not loaded was "Patched and verified", and served as the canary.
  - >-
    Maintenance - a GPU that stayed lost after a reboot kept holds off the other GPUs, and failed ``gpu-settings``.
  - >-
    Slurm - with 26.11, the return of a node that was down also returned a GPU that an administrator had drained.
  - >-
    Holds - no refusal said that the hold in its way was idle, or how to release it.
  - >-
    Holds - a hold was released or edited under a service that had its env file and a GPU open.
  - >-
    Holds - an id such as ``1/2g.20gb`` was only "not present". The message now has the host's devices and the right
    forms.
  - >-
    Holds - unread events made every later task slower, and finally caused a warning in every run.
  - >-
    converge playbook - if one edit changed a MIG layout and moved a hold to a new device, each waited for the other in
    every run.
  - >-
    README - its job started on a GPU that another container had, and kept the GPU if it was interrupted.
  - >-
    config.toml - a file that passed on Python 3.15 could be refused on an older Python.
  - >-
    NodeStatus - it lacked ``GpuUnhealthy`` until ``health`` had run on the host.
  - >-
    Holds - ``[host] units = false`` also refused holds, with "this host's configuration is managed outside bcd". It now
    refuses only units, so a NodeSpec or an inventory with only holds converges there.
  - >-
    NodeSpecs - ``governor`` on a server without cpufreq stayed ``PROGRESSING`` for ever. So did a setting that is in
    effect but that tuned or another file overrides at boot. Both are now ``CONVERGED``, with a warning.
  - >-
    NodeSpecs - an unknown module option, time slicing on a GPU in exclusive mode, and other causes that only a person
    can remove stayed ``PROGRESSING`` for ever, and the agent retried them every 30 seconds. They are now ``FAILED``.
  - >-
    gpu_verify module - a GPU that failed before its test, because it or its processes could not be read, also failed
    the check ``counts`` with "CUDA found 0 of the 1 GPU(s) tested". It still fails, and now counts as ``not_tested``.
  - >-
    mig_layout module - where root could not read the processes, the wait for a busy GPU advised ``docker rm``, although
    no container was known.
  - >-
    Boot services - ``nvidia-persistenced`` or a service of bcd did not start at boot ("Found ordering cycle") if a site
    ordered ``nvidia-cdi-refresh`` or DCGM before that daemon or Fabric Manager. The next pass follows the site's order.
  - >-
    container_toolkit - the unit converged although CRI-O had failed.
  - >-
    container_toolkit - an ``nvidia`` runtime of CRI-O, k3s or RKE2 counted as working although its program was gone.
  - >-
    container_toolkit - k3s and RKE2 were restarted, or waited for, although a file in ``config-v3.toml.d`` or
    ``config.toml.d`` had the ``nvidia`` runtime or made it the default.
  - >-
    vfio - the PCI address of a selected GPU's audio function was refused with "matches no GPU".
  - >-
    Migration guide - its settings gave the open modules in place of ``cuda-drivers-580`` and ``nvidia.nvidia_driver``,
    the server series in place of ``ubuntu-drivers install``, and no NVENC, OpenGL or X driver in place of
    ``nvidia-driver-580``.
  - >-
    Reboots - ``patch``, ``reboot`` and ``reboot_now`` ended jobs without a GPU unless their name suggested training.
    They now spare any program that works and that no boot starts again, the jobs of batch systems, and every virtual
    machine on ``/dev/kvm``.
  - >-
    Reboots - ``ssh train``, or an idle ``training_portal.py`` in an enabled service, kept its host from a reboot.
  - >-
    reboot_now - it was true under a job in ``bcd_maintenance_jobs``, and under a mount that the boot does not make. It
    was false under a server in ``bcd_maintenance_servers``.
  - >-
    Drains - ``torchrun`` in the pod of a StatefulSet, as in a Kubeflow notebook, was evicted. That pod is now a job.
  - >-
    Verification - with ``*`` among the servers, a service that ``default.target`` wants was not verified.
  - >-
    Pauses - after a killed run, a boot or the next run started a service that had been disabled since.
  - >-
    Writers - a setting that a play or a task had once set, such as ``mitigations=off``, survived its deletion from the
    inventory. A setting now belongs to the writer that listed it last. A claim that a task stored under 2.0.0 ends when
    another writer lists the key, or sets it to null.
  - >-
    Writers - a GPU that a task had given to ``vfio`` stayed there, even with ``gpus: []``. That now removes every
    entry, in a module too.
  - >-
    Writers - ``layout: "off"`` passed with MIG on if a task had split one GPU, and warned only once. Every run now
    names that entry, its writer and ``gpus: []``.
  - >-
    Writers - a task's key that could no longer be set, as for an interface that had gone, failed every ``converge``
    without a way out. The error now names its writer, and how to remove it.
  - >-
    Writers - units or assignments from ``set_fact`` or ``include_vars`` removed the inventory's settings, and released
    its idle holds. They now only add.
  - >-
    Writers - two teams' inventories removed each other's settings and holds. Give each a name in ``bcd_writer``.
  - >-
    Overrides - null or a shorter list removed nothing if a play passed the units.
  - >-
    Overrides - a host's ``bcd_converge_overrides`` hid those of its group in the manual's cluster. The group now has a
    layer of its own.
  - >-
    Agent - it reinstalled a driver that had been deleted from the inventory. A dropped unit now stays on the host, and
    nothing enforces it until an input lists it again.
  - >-
    converge playbook - it said nothing about a unit that had been deleted from the inventory. It now names the unit,
    and how to remove it.
  - >-
    Unit modules - ``state: absent`` with ``exclusive: false`` and no settings removed nothing. It now removes the unit.
  - >-
    Unit modules - a failed task also took back settings that were in effect. It now takes back only the others.
  - >-
    Unit modules - after a task was killed or met a full disk, a later pass carried it out.
  - >-
    Signed specs - the play in ``SECURITY.md`` replaced a driver under a running job. Add ``bcd_converge_spare_driver:
    true`` to your copy.
  - >-
    gpu_settings - a run that no longer listed a power limit did not say that the GPU keeps it.
  - >-
    nvidia_driver - if one mirror had both the distribution's packages and ``repository``, a system upgrade replaced the
    distribution's driver with NVIDIA's.
