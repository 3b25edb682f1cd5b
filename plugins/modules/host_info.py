#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

DOCUMENTATION = r"""
---
module: host_info
short_description: Gather facts about a host's hardware, GPUs and pending reboots
version_added: 0.1.0
description:
  - Sets the fact C(bcd), which describes the kernel, CPUs, NUMA nodes, huge pages, IOMMU, boot loader, NVIDIA driver,
    GPUs and their users, cluster membership, applied units and pending reboots.
  - Changes nothing and does not require root. Values that the account cannot read are null and are listed in
    RV(ansible_facts.bcd.unreadable). Without root, these include other accounts' GPU processes and pending GPU
    releases.
options:
  availability:
    description:
      - Whether to also return RV(ansible_facts.bcd.going_down), RV(ansible_facts.bcd.node),
        RV(ansible_facts.bcd.slurm_node), RV(ansible_facts.bcd.next_boot) and RV(ansible_facts.bcd.next_kernel).
      - On a Kubernetes worker, this queries the API server with the kubelet's credentials, which requires root.
      - On a Slurm node, this queries slurmctld.
    type: bool
    default: false
  labels:
    description:
      - Whether to also return RV(ansible_facts.bcd.labels).
      - Register the result as C(bcd_discovery) to let the C(when) conditions of a FleetConfig test these labels. The
        role C(bcd_converge) and the playbooks do this themselves.
    type: bool
    default: false
    version_added: 1.0.0
extends_documentation_fragment:
  - bettercompute.bcd.everywhere
  - bettercompute.bcd.attributes.read_only
attributes:
  facts:
    description: Returns the fact C(bcd).
    support: full
seealso:
  - module: bettercompute.bcd.host_status
  - module: bettercompute.bcd.host_doctor
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Gather the bcd facts
  bettercompute.bcd.host_info:

- name: Show the GPUs that have no compute processes
  ansible.builtin.debug:
    msg: "{{ ansible_facts.bcd.gpus | default([], true) | selectattr('processes', 'eq', []) | map(attribute='uuid') }}"

- name: Discover the labels for a FleetConfig, before a task of your own reads bcd_converge_units
  bettercompute.bcd.host_info:
    labels: true
  register: bcd_discovery

- name: Show why a reboot is required
  ansible.builtin.debug:
    var: ansible_facts.bcd.reboot_reasons
  when: ansible_facts.bcd.reboot_required
"""

RETURN = r"""
ansible_facts:
  description: The facts that the module sets.
  returned: always
  type: dict
  contains:
    bcd:
      description: Facts about the host. A value that could not be read is null.
      returned: always
      type: dict
      contains:
        kernel:
          description: The release of the running kernel.
          returned: always
          type: str
          sample: 6.12.48+deb13-amd64
        boot_id:
          description: The ID of the current boot.
          returned: always
          type: str
        cpu:
          description:
            - The C(count) of online CPUs, the C(isolated) CPUs as a CPU list, and the number of CPUs that use each of
              the C(governors). C(governors) is empty without frequency scaling.
          returned: always
          type: dict
          sample: {"count": 64, "isolated": "4-63", "governors": {"performance": 64}}
        numa:
          description:
            - The NUMA nodes, each with its C(id), C(cpus) as a CPU list, C(memory) in bytes, and C(hugepages). For each
              page size, C(hugepages) has the C(total), C(free) and C(surplus) page counts.
          returned: always
          type: list
          elements: dict
          sample:
            - id: 0
              cpus: 0-31
              memory: 270049087488
              hugepages: {"2Mi": {"total": 512, "free": 512, "surplus": 0}}
        hugepages:
          description: The huge pages of the whole host, in the same format as for a NUMA node.
          returned: always
          type: dict
          sample: {"2Mi": {"total": 1024, "free": 1024, "surplus": 0}}
        iommu:
          description: Whether an IOMMU is C(enabled), the number of IOMMU C(groups), and the C(names) of the IOMMUs.
          returned: always
          type: dict
          sample: {"enabled": true, "groups": 42, "names": ["dmar0"]}
        boot_loader:
          description: The boot loader in use, V(grub), V(grubby), V(systemd-boot), V(uki), V(ostree) or V(none).
          returned: always
          type: str
          sample: grub
        driver:
          description:
            - The NVIDIA driver. C(loaded) is the version of the loaded kernel module, C(flavour) is V(open) or
              V(proprietary), and C(library) is the version of the library on disk. Each is null if not present.
          returned: always
          type: dict
          sample: {"loaded": "580.95.05", "library": "580.95.05", "flavour": "open"}
        fabric:
          description:
            - The NVLink fabric, or empty if there is none. C(switches) is the number of NVSwitches that the driver
              sees.
            - C(gpus) has each GPU's C(state) and C(status) by UUID. A GPU that has joined reports V(Completed) and
              V(Success). GPUs before Hopper do not report these.
          returned: always
          type: dict
          sample:
            switches: 4
            gpus: {"GPU-5f1c2a90-0000-4000-8000-000000000001": {"state": "Completed", "status": "Success"}}
        gpus:
          description:
            - The GPUs that the driver manages, by index. Null if the GPUs have no driver yet or C(nvidia-smi) does not
              respond.
            - Individual values are null if a GPU does not respond or the account cannot read them.
          returned: always
          type: list
          elements: dict
          contains:
            index:
              description:
                - The index in PCI address order, which changes when a GPU is added or lost. Null for a lost GPU.
              type: int
              sample: 0
            selector_index:
              description: The index by which settings select the GPU, which counts the GPUs of the C(vfio) unit.
              returned: if it differs from the index
              type: int
              sample: 1
            uuid:
              description: The UUID, or the PCI address of a lost GPU whose UUID is unknown.
              type: str
              sample: GPU-5f1c2a90-0000-4000-8000-000000000001
            pci:
              description: The PCI address, as C(nvidia-smi) prints it.
              type: str
              sample: "00000000:17:00.0"
            pci_id:
              description: The vendor and device ID, as C(lspci -nn) prints them.
              returned: if the GPU is on the PCI bus
              type: str
              sample: "10de:2330"
              version_added: 1.7.0
            name:
              description: The product name.
              type: str
              sample: NVIDIA H100 80GB HBM3
            mig_mode:
              description: V(enabled) or V(disabled). Null if the GPU does not support MIG.
              type: str
              sample: enabled
            layout:
              description:
                - The MIG layout, in the format of M(bettercompute.bcd.mig_layout). Null if the GPU does not support
                  MIG.
              type: str
              sample: 3g.40gb,1g.10gb:4
            mig_devices:
              description:
                - The MIG devices. Each has a C(uuid), a C(profile), the GPU instance ID C(gi), the compute instance ID
                  C(ci), and the GPU instance's C(start) and C(size) in memory slices.
              type: list
              elements: dict
              sample:
                - uuid: MIG-0f1b7064-c96d-5f72-b79f-b5d83f478054
                  profile: 3g.40gb
                  gi: 2
                  ci: 0
                  start: 4
                  size: 4
            slices:
              description: The number of memory slices in the whole GPU. Null while MIG mode is off.
              type: int
              sample: 8
            sharing:
              description:
                - The sharing C(mode) and number of C(replicas) set by M(bettercompute.bcd.gpu_sharing), or null. Time
                  slicing is reported only with root.
              type: dict
              sample: {"mode": "mps", "replicas": 10}
            atoms:
              description:
                - The devices that can be held, each with the C(id) and C(device_class) to use in an assignment. This is
                  the whole GPU, or its MIG devices in MIG mode. Slots are not listed.
              type: list
              elements: dict
              sample:
                - id: GPU-5f1c2a90-0000-4000-8000-000000000001/gi2/ci0
                  device_class: gpu.mig
            allocations:
              description:
                - The allocations that hold all or part of the GPU, including pending releases. See
                  RV(ansible_facts.bcd.holds).
              type: list
              elements: str
              sample: [alloc_01jz8k2v]
            holders:
              description:
                - The processes that have the GPU's device nodes open, including monitoring tools, each with C(pid) and
                  C(program). Requires root.
              type: list
              elements: dict
              sample: [{"pid": 912, "program": "nvidia-persistenced"}]
            busy:
              description: Who keeps the GPU's MIG layout from changing, apart from Slurm's jobs. Null without root.
              type: list
              elements: str
              version_added: 1.1.0
              sample: ["pod default/train-0 uses GPU-5f1c2a90-0000-4000-8000-000000000001"]
            processes:
              description: The compute processes on the GPU, each with C(pid) and C(name).
              type: list
              elements: dict
              sample: [{"pid": 4242, "name": "python3"}]
        holds:
          description:
            - The allocations that hold GPUs, each with its C(allocation_id), C(binding), C(devices) and the
              C(generation) at which it was bound.
            - C(releasing) is true for a withdrawn hold that keeps its devices until no pod uses them.
            - If a hold's file is unreadable, C(fault) describes the error and the hold counts as claiming every GPU.
          returned: always
          type: list
          elements: dict
          sample:
            - allocation_id: alloc_01jz8k2v
              binding: BINDING_HOLD
              devices: [GPU-5f1c2a90-0000-4000-8000-000000000001/s3]
              generation: 42
              releasing: false
              fault: null
        runtimes:
          description:
            - The installed container runtimes and NVIDIA Container Toolkit, with their versions. Versions are not
              queried on a host without the NVIDIA driver, and are null there.
          returned: always
          type: dict
          sample: {"containerd": "1.7.27", "nvidia-ctk": "1.18.0"}
        kubelet:
          description:
            - The host's Kubernetes state, or empty if there is none. Includes whether the kubelet is C(installed), its
              C(version), and whether its service is C(active) and C(enabled).
            - With root, also includes whether the host has C(joined) a cluster, the API C(server), the C(node) name,
              the SHA-256 hashes of the CA public keys in C(ca_pins), and the expiry of the kubelet's certificate in
              C(certificate_expires), in UTC.
            - C(swap_allowed) is whether the cluster's kubelet configuration allows swap. It is null before the host has
              joined.
            - C(distribution) is V(kubeadm), V(kubespray), V(rke2), V(k3s), V(k0s), V(microk8s), V(eks) or V(unknown).
              C(kubeconfig), C(root_dir) and C(runtime_socket) are the kubelet's paths.
            - C(certificate_expires) is null for a token or a credential plugin, and C(version) is null if no C(kubelet)
              program is on the standard path.
          returned: always
          type: dict
          sample:
            installed: true
            version: 1.34.2
            active: true
            enabled: true
            joined: true
            server: https://10.0.0.1:6443
            node: gpu-01
            ca_pins: [8a1f0c3e5b7d9f2a4c6e8b0d1f3a5c7e9b2d4f6a8c0e1b3d5f7a9c2e4b6d8f0a]
            certificate_expires: "2027-11-30T00:01:21Z"
            swap_allowed: false
            distribution: kubeadm
            kubeconfig: /etc/kubernetes/kubelet.conf
            root_dir: /var/lib/kubelet
            runtime_socket: /run/containerd/containerd.sock
        capabilities:
          description:
            - The host's capabilities for reservations. Includes V(cdi), V(devices.limits) and V(binding.kubernetes)
              with a GPU and root, and V(nvml) if C(nvidia-smi) responds. Empty without a driver.
          returned: always
          type: list
          elements: str
        applied:
          description: The units that have been applied to the host, according to its state file.
          returned: always
          type: list
          elements: str
          sample: [hugepages, sysctl]
        predates_discovery:
          description:
            - Whether the host's state is that of release 0.1.0, which discovered no labels. A discovered label then
              adds or removes a unit only if C(bcd_fleet_discovery) is true.
          type: bool
          version_added: 1.1.0
        reboot_required:
          description: Whether the last pass in this boot left a unit waiting for a reboot.
          returned: always
          type: bool
        reboot_reasons:
          description: The reasons for the pending reboot, by unit.
          returned: always
          type: dict
          sample: {"cpu": "cpu: To isolate CPUs 4-63, reboot the node."}
        ineffective_reboots:
          description: The units in C(reboot_reasons) that still need a reboot because the last one had no effect.
          returned: always
          type: list
          elements: str
          sample: []
          version_added: 1.1.0
        rebooted_for:
          description: The reasons for the last reboot, by unit, if no pass has run since that reboot.
          returned: always
          type: dict
          sample: {}
        going_down:
          description: The reason why the host is about to shut down or reboot, or an empty string.
          returned: O(availability) is true
          type: str
          sample: A reboot is scheduled (/run/systemd/shutdown/scheduled).
        node:
          description:
            - The host's Kubernetes Node, or empty if there is none. Has the C(name), whether it is C(ready), and
              C(cordoned_by), which is V(us) for M(bettercompute.bcd.kube_node), V(health) for a health
              check, V(others) or null.
            - C(ready) is true only if the kubelet reported it in this boot. The fact is null, with an entry in
              C(unreadable), if a kubelet or pods run but their Node cannot be read.
            - C(remembered) is true while the state file lists the Node as cordoned by bcd, even if it has since been
              uncordoned.
          returned: O(availability) is true
          type: dict
          sample: {"name": "gpu-01", "ready": true, "cordoned_by": null, "remembered": false}
        labels:
          description:
            - The discovered labels. They need neither root nor a GPU driver.
            - A label is null if it is unknown, and is left out if the host does not have it, such as C(gpu.product)
              without GPUs.
          returned: O(labels) is true
          type: dict
          version_added: 1.0.0
          sample:
            cpu.arch: x86_64
            cpu.count: 128
            cpu.isolated: 0
            cpu.vendor: amd
            gpu.count: 8
            gpu.device: "0x2330"
            gpu.product: NVIDIA-H100-80GB-HBM3
            numa.nodes: 2
            os.family: debian
            os.id: ubuntu
            os.version: "24.04"
        next_boot:
          description:
            - The C(release) of the kernel that boots next, or null if the boot loader does not reveal it.
            - C(problems) maps the reason of each known problem of that boot to a message with the fix.
            - C(menu_problems) has those that generating the boot menu again would cause.
            - With either, C(without_kernel) repeats them without the fixes that need that kernel installed.
            - C(warnings) is present if Fabric Manager does not match the driver. That stops no rollout.
          returned: O(availability) is true
          type: dict
          version_added: 1.3.0
          sample: {"release": "6.8.0-90-generic", "problems": {}, "menu_problems": {}}
        next_kernel:
          description:
            - The C(release) of the kernel that boots next, and whether it has the C(nvidia_module). Each is null if it
              cannot be determined.
            - Empty if the host neither uses the NVIDIA module nor is configured to.
          returned: O(availability) is true
          type: dict
          version_added: 1.0.0
          sample: {"release": "6.8.0-90-generic", "nvidia_module": false}
        rollout:
          description:
            - The host's last rollout, or empty if there was none. Has its C(phase), whether the host is C(drained) for
              it, the C(reason) of a failure, and the C(version) and C(flavour) of the C(driver) from before.
          returned: O(availability) is true
          version_added: 1.0.0
          type: dict
        rollout_planned:
          description:
            - The C(units) that a rollout intends to change on the host, and its C(reason). Empty if there are none.
          returned: O(availability) is true
          version_added: 1.1.0
          type: dict
        tenants:
          description:
            - Everyone who has reserved or uses the host, as bcd's guards see them. Null without root.
            - Each has a C(kind), a C(name), a C(description), and its C(program) and the UID of its C(pod), if any.
            - A process has a C(pid), and the C(service) or C(container) that runs it, if any. It is C(permanent) if it
              starts at boot or belongs to a DaemonSet. C(renders) marks a graphics application.
            - The kinds are V(hold), V(kubernetes_hold), V(release), V(slurm), V(vfio), V(plugin), V(site_slurm),
              V(slurm_job), V(guest), V(pod), V(init_pod), V(container), V(gpu_container), V(process), V(unlisted),
              V(client_pod), V(client) and V(service).
            - C(devices) has atom ids, GPU instances (V(GPU-.../gi3)) and PCI addresses. It is null if they are unknown,
              and the tenant may then have any GPU. With C(unreadable), it stands for a source that cannot be read.
          returned: O(availability) is true
          version_added: 1.1.0
          type: list
          elements: dict
        slurm_node:
          description:
            - The host's Slurm node, or empty if there is none. Null if slurmctld does not respond.
            - Has the C(name), the C(state) and its flags, whether it is C(ready) to run jobs apart from a drain, and
              the IDs of its C(jobs).
            - C(drained_by) is V(us) for M(bettercompute.bcd.slurm_node), V(others) for any other drain or DOWN state,
              or null. C(reason) is Slurm's reason, and C(purposes) lists those of bcd's drain.
          returned: O(availability) is true
          version_added: 1.0.0
          type: dict
          sample:
            name: gpu-01
            state: [MIXED, DRAIN]
            ready: true
            reason: "bcd: maintenance"
            drained_by: us
            purposes: [maintenance]
            jobs: ["4711"]
        denied:
          description: The facts that are null because this account lacks the permission to read them.
          returned: always
          type: list
          elements: str
          version_added: 1.1.0
        unreadable:
          description: A message for each value that could not be read. It begins with the value's name and a colon.
          returned: always
          type: list
          elements: str
"""

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.python_version import require_supported_python

require_supported_python()

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.module_options import GROUP_OPTIONS

OPTIONS = {
    "availability": {"type": "bool", "default": False},
    "labels": {"type": "bool", "default": False},
    **GROUP_OPTIONS,
}


def main() -> None:
    from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.ansible_module import create_module, exit_with
    from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.info import info_result

    module = create_module(OPTIONS)
    exit_with(module, info_result(module.params["availability"], module.params["labels"]))


if __name__ == "__main__":
    main()
