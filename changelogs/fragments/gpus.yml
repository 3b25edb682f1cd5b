---
breaking_changes:
  - >-
    nvidia-driver unit - the run fails with "The driver lacks" if a driver from a ``.run`` file or another packager
    lacks one of the ``components``. Add it with the driver's own tools, or set ``components: []`` for that host.
  - >-
    nvidia-driver unit - with ``persistenceMode`` set, the run fails with "Persistence mode was not verified" while
    ``nvidia-smi`` does not answer. Repair the GPU, or set ``bcd_converge_fail_on: failed``.
  - >-
    gpu-settings unit - a power limit beside ``persistenceMode: false`` fails the run, because an idle GPU loses it. Set
    ``persistenceMode: true``.
  - >-
    gpu-settings and mig-layout units - an entry of ``gpus`` for a single GPU that ``vfio`` has taken fails the run with
    "Ignored gpus". Remove the entry.
  - >-
    mig-layout unit - an entry of ``gpus`` that an earlier one with another layout hides fails the run. Put the narrower
    entry first.
  - >-
    mig-layout unit - a MIG layout on a host without systemd fails the run, because the next boot loses it. If you
    converge after each boot, set ``bcd_converge_fail_on: failed``.
  - >-
    FleetConfig - a host on which a busy GPU keeps the pool's MIG layout back fails as ``Busy``. It was reported as
    converged. Run ``rollout``.
  - >-
    gpu-sharing unit - time slicing fails the run while a GPU is in ``EXCLUSIVE_PROCESS`` mode. Run the printed
    ``nvidia-smi -c DEFAULT``.
  - >-
    gpu-sharing unit - time slicing fails the run while NVIDIA's device plugin offers each GPU once. Set
    ``sharing.timeSlicing`` in the plugin's configuration.
  - >-
    slurm_gres module - the task fails as ``Busy`` while the node has jobs, and on a GPU host without slurmd. To wait
    for the jobs, retry with ``until: slurm is succeeded``.
  - >-
    slurm_gres module - the task fails with "a device that it would get is in use" while a process outside Slurm
    computes on that device. Stop the process, or list its GPU in ``exclude``.
  - >-
    slurm_gres module - a node whose GPUs need bcd's task prolog stays drained until ``slurm.conf`` has it. Set the
    printed ``TaskProlog``.
  - >-
    slurm_gres module - a task that omits ``exclude`` or ``exclude_devices`` keeps the last exclusions. To give those
    devices to Slurm, set the option to ``[]``.
  - >-
    kernel-modules and kernel-arguments units - ``NVreg_EnableGpuFirmware=0`` fails the run beside NVIDIA's open
    modules, which ignore it. Remove it, or set ``open: false`` on ``nvidia-driver``.
  - >-
    kernel-modules unit - an option that the module does not have, or a switch that it reverses, fails the run. Correct
    or remove the option.
  - >-
    sysctl unit - a value that a running kubelet replaces fails the run. Remove the parameter for that host.
  - >-
    sysctl unit - the parameter of a module that ``modprobe.d`` disables fails the run with "The next boot does not
    set". Remove the parameter, or that line.
  - >-
    cpu unit - ``governor`` fails the run on a physical host without a frequency driver. Let the operating system
    control the frequency in the firmware, or remove ``governor``.
  - >-
    cpu unit - ``governor`` fails the run while ``power-profiles-daemon`` resets it at boot. Run ``systemctl mask --now
    power-profiles-daemon``.
  - >-
    hugepages unit - a pool whose size ``vm.nr_hugepages`` of the sysctl unit contradicts fails the run. Remove that
    parameter.
  - >-
    hugepages unit - on a host with NUMA nodes without CPUs, such as a GB200, all pages of a total go to the nodes with
    CPUs, and a total that exceeds their memory is refused. Lower the count to the pages that the CPUs need.
  - >-
    iommu unit - on a host whose IOMMU is on, an explicit ``passthrough`` that the running kernel lacks requests a
    reboot. To leave ``true`` to a later boot, omit it.
  - >-
    vfio unit - before Linux 6.0, a GPU that keeps the firmware's console fails the run. Add
    ``initcall_blacklist=sysfb_init`` to ``kernel-arguments``.
  - >-
    gpu-settings unit - a new entry of ``gpus`` is refused with "would lose" if it takes a GPU from a wider entry and
    omits one of its settings. Repeat that setting in the new entry.
bugfixes:
  - >-
    adopt playbook - following its note to disable a MIG boot service lost all MIG devices at the next boot. The
    inventory now has the layouts.
  - >-
    sysctl unit - the parameters of a module that loads late, such as ``nf_conntrack``, were lost at the next boot. The
    boot now loads the module first.
  - >-
    hugepages unit - on GB200, two thirds of the pages landed in the GPUs' memory.
  - >-
    hugepages unit - it advised a reboot for pages that the kernel would ignore because of another argument. It names
    that argument.
  - >-
    vfio unit - libvirt did not find a new hook until you restarted it. The unit reloads it.
