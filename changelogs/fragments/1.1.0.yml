# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
release_summary: >-
  Changes wait for the pods, Slurm jobs and virtual machines that they would end, also on hosts that bcd did not build.
  Playbooks written for 0.1.0 and 1.0.0 keep working. The porting guide lists the corrections that you may notice.
major_changes:
  - Drains and releases work on workers of kubespray, RKE2, k3s, k0s, MicroK8s and EKS, without kubectl.
  - "With ``bcd_device_plugin_api: dra``, pods choose devices through DRA, by product, memory, MIG profile or NUMA
    node."
  - The new playbook ``reset`` drains a host, resets and verifies its sick GPUs, and returns it to service.
  - The new unit ``kernel-arguments`` manages the kernel's command line.
minor_changes:
  - "``plan`` prints each step with its old and new value, and ``converge`` prints what each host waits for."
  - "``status`` and the report show each GPU's owners and health. For this they query the kubelet, the API server and
    slurmctld."
  - "``bcd capture`` and ``bcd_doctor_capture_dir`` record a host for a bug report, without secrets."
  - "``rollout`` has a soak time, ``bcd_rollout_soak``. ``rollout`` and ``reboot`` print each host's progress, and end
    with a summary and the next command."
  - Package transactions are previewed, and a note lists what they install, upgrade and remove.
  - A Kubernetes hold without pods no longer blocks a rollout, reboot or reset.
  - GPUs can be named everywhere by index, UUID, PCI address or ``all``. Timeouts accept durations such as ``10m``, and
    the canary a percentage.
  - nvidia_driver - the options ``allow_new_kernel`` and ``persistence_mode``. ``repository=vendor`` works on Amazon
    Linux 2023, openSUSE Leap and SLES 16.
  - container_toolkit - ``hold`` locks the packages against system updates.
  - gpu_verify, host_doctor - the checks ``rdma``, ``memlock``, ``acs`` and ``imex`` for training hosts. The doctor also
    checks ``kubelet``, ``gpu-operator`` and ``dcgm``.
  - gpu_health - ``expected_gpus`` makes a host with fewer GPUs sick.
  - kube_node - ``wait_for_jobs`` lets the pods of Jobs finish during a drain.
  - slurm_gres - ``types`` names the GPU types.
  - host_config - the options ``kubelet``, ``allowed_kernel_arguments`` and ``condition_events``.
  - host_info - with ``availability``, the fact ``tenants`` lists everything that uses the host.
  - New metrics cover rollouts, capped cordons and RDMA ports, and ``docs/prometheus`` has new alert rules.
  - awx_setup - creates templates for ``health`` and ``verify``. ``bcd_awx_root_credentials`` gives the templates that
    need root their own credentials.
breaking_changes:
  - Run ``enroll`` before the next rollout or health check. Older helpers and agents ignore rollouts, have no cap on
    cordons, and report no GPU owners. ``slurm_gres`` waits for the new program before it keeps or sets type names.
  - That ``enroll`` restarts the device plugin once. Cordon a node first if GPU pods are being scheduled to it.
  - Then run ``converge``. It adds the files that keep persistence mode and power limits, and replaces the boot script
    of ``vfio``, without disturbing a job. Until then those units are ``progressing``, and on a host with a helper the
    agent uses no package source outside ``allowed_sources``. ``slurm_gres`` replaces its task prolog and start check
    without a drain.
  - With AWX, run ``awx_setup`` again, and clear the survey answers that your own schedules have saved. Survey defaults
    used to override a pool's disruption limit, drain and dry run.
  - A change or restart that would end a pod, a Slurm job or a virtual machine waits as ``Busy``, also if they cannot be
    listed. ``rollout`` and ``reboot`` skip a host whose virtual machine has a GPU. Drain your own Slurm node for
    ``mig-layout`` and ``vfio``, and cordon a Node with NVIDIA's device plugin for a driver change.
  - A new hold, and ``slurm_gres``, wait for a GPU that another scheduler has. Existing holds stay.
  - "``reboot`` and ``rollout`` fail a worker that they cannot drain, instead of changing or skipping it. ``reboot``
    also fails a host whose kubelet rejects pods afterwards. A run fails on a pool that another run is working on."
  - "``converge`` and the agent hold back the change of a failed or unfinished rollout, unless you set
    ``bcd_converge_ignore_rollout``. A host whose rollout failed or was interrupted shows as ``failed``. After a failure
    it gets no new holds."
  - If you lift by hand a cordon that an earlier release set, run its playbook again. Until then, bcd takes the next
    cordon for its own.
  - "Health checks find more sick GPUs, so more hosts with ``cordon: true`` may cordon themselves. They cordon at most
    half of a pool; ``max_cordons: 100%`` removes that cap."
  - A driver change takes Fabric Manager and IMEX along, and fails if their packages are missing. A package transaction
    that would add a kernel without its modules, or remove unrelated packages, fails before it runs.
  - A unit that would undo the work of the GPU Operator is refused, and names the Helm value that turns that part off.
    ``slurm_gres`` refuses a ``gres.conf`` that nodes share or that slurmd does not read.
  - "These mistakes now fail the run: a misspelt dry run, a ``bcd_hosts`` that matches no host, and an unreadable
    FleetConfig. In AWX, so does any unknown name in ``bcd_hosts``."
  - "As in 0.1.0, ``policy.kubernetes.gpu`` does not install the device plugin; set ``bcd_device_plugin_state: present``
    for that. ``enroll`` still upgrades or removes an installed one, and with ``gpuApi: dra`` makes it the DRA driver."
  - On a host that 0.1.0 set up, or that has units and an older helper, a discovered label alone neither adds nor
    removes a unit, and gives a warning. ``bcd_fleet_discovery`` turns discovery on or off for all hosts. Your own tasks
    must discover labels before they read the units, unless it is off. A discovered count of 0 is false.
  - On a host that 0.1.0 set up, runs as root again keep more than 10,000 undelivered events.
  - Where you have tagged the role ``bcd_converge``, select a unit with ``--tags bcd_sysctl``, because ``--tags sysctl``
    skips the role as in 0.1.0. A unit that ``--skip-tags`` skips is named in a warning.
  - Task names have changed, which affects ``--start-at-task``.
deprecated_features:
  - The playbooks no longer use the ``rollout_*`` and ``reboot_*`` filters and the ``rollout_options`` lookup. They stay
    available.
security_fixes:
  - The agent, host_reapply, gpu_reset and a rollback no longer use a package source that root has taken off
    ``allowed_sources``.
  - The agent no longer signs events with a ``signing_key`` that root has replaced or removed.
bugfixes:
  - nvidia_driver - installs on stock images of Ubuntu with Secure Boot and of RHEL 9, honours ``version`` behind
    metapackages, and brings no X server with branch 590 or later.
  - nvidia_driver - ``open`` works with Debian's packages. A failed DKMS build is reported with its cause, and no longer
    blocks another driver or a rollback.
  - nvidia_driver, gpu_settings - persistence mode works on Ubuntu, and power limits survive a reboot.
  - A GPU index no longer selects the next GPU after one was lost or taken by libvirt.
  - mig_layout - MIG devices keep their IDs after a driver reload or a reset.
  - kernel_modules - recognizes Debian's names of the NVIDIA modules, and loads ``nvidia_peermem`` in the first run.
  - Boot arguments are no longer added twice if ``/etc/default/grub`` assigns ``GRUB_CMDLINE_LINUX`` on consecutive
    lines.
  - vfio - accepts every IOMMU group that the kernel accepts. A virtual machine that starts while its GPU is given back
    keeps the GPU.
  - slurm_gres - each task sees its own GPUs, also in a nested job or after a GPU was replaced. An adopted node keeps
    its type names.
  - device plugin - GPU pods come back after a reboot, and their containers can restart during a release. A device that
    a pod has from another plugin is withheld, and a stopped plugin is reported.
  - cdi_holds - a release completes on a kubelet with ``--root-dir``, and an ``env`` value may again end with a
    backslash or open a quote.
  - kube_node - a drain leaves finished pods and their logs, and someone else's cordon is no longer taken for bcd's.
  - k8s_join - a host that has moved to another distribution is not repaired or reset.
  - rollout - finds a missing package before the drain, and a broken host no longer stops other pools.
  - rollout, reboot - a host that someone returned to service after its drain is not changed, and a host that failed its
    verification is not returned to service.
  - gpu_health - follows NVIDIA's Xid catalogue, and finds Xids of MIG instances, fatal NVLink errors and GPUs that
    failed to start.
  - gpu_verify - reports a failed level 1 test of DCGM 3.3.5 to 3.3.9.
  - The report no longer shows sick GPUs, or those of Slurm, pods and processes, as free.
  - awx_setup - the inventory sync fails, instead of deleting every host, if it cannot read the FleetConfig.
  - Input of 0.1.0 works again, such as ``n`` and ``f`` for false and IPv6 host names in brackets. A download that fails
    through the task's proxy is repeated without it.
