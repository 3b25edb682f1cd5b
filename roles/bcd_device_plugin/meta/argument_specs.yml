# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
argument_specs:
  main:
    short_description: Offer held GPUs to Kubernetes pods
    version_added: 1.0.0
    author:
      - bettercompute (@bettercompute)
    description:
      - Installs the C(bcd) program, the Python package C(grpcio) and the systemd service C(bcd-device-plugin). The
        service offers the kubelet exactly the devices of holds with C(BINDING_KUBERNETES).
      - After such a hold is released, the service evicts the pods that still have its devices, within their disruption
        budgets, and then completes the release.
      - The release evicts no static pod. It completes by reapplying the host's last accepted assignments or signed
        spec, and needs no agent.
      - A container gets C(BCD_ALLOCATION_ID) and C(BCD_DEVICE_ID), but not the hold's C(env). With the device plugin,
        C(NVIDIA_VISIBLE_DEVICES) has its devices' UUIDs, unless NVIDIA's CDI spec sets it to V(void).
      - Each device carries its GPU's NUMA node, for the kubelet's Topology Manager.
      - Requires root; the helper cannot install services. The host may join its cluster before or after this role.
      - The service runs with the Python in C(bcd_program_python). See P(bettercompute.bcd.bcd_program#role).
    options:
      bcd_device_plugin_state:
        description:
          - V(present) installs and starts the service. V(absent) stops and removes it, and keeps the program, the
            holds and the running pods. It fails while pods have claims of the DRA driver.
        type: str
        choices: [present, absent]
        default: present
      bcd_device_plugin_api:
        description:
          - How pods request the devices, V(device-plugin) for extended resources or V(dra) for ResourceClaims.
          - V(dra) needs Kubernetes 1.34, and the DeviceClasses in the role's C(files/device-classes.yml).
          - In a device's attributes, C(type) is V(gpu), V(mig) or V(slot), C(gpu) is the GPU's UUID, and an unknown
            C(numaNode) is -1. C(hold) is the allocation ID, which is cut and gets a digest beyond 64 characters.
          - The kubelet does not ask a DRA driver before it restarts a container. One that restarts while the runtime
            has CDI off gets no GPU, and the reason V(RuntimeWithoutCdi) names it.
        type: str
        default: device-plugin
        version_added: 1.1.0
      bcd_device_plugin_gpu_resource:
        description: The resource by which pods request whole GPUs, such as V(nvidia.com/gpu).
        type: str
        default: bcd.dev/gpu
      bcd_device_plugin_mig_resource:
        description: The resource by which pods request MIG devices. It may equal another of the three names.
        type: str
        default: bcd.dev/mig
      bcd_device_plugin_slot_resource:
        description: The resource by which pods request slots of shared GPUs. It may equal another of the three names.
        type: str
        default: bcd.dev/gpu-slot
      bcd_device_plugin_kubelet_services:
        description:
          - More systemd units that run the kubelet, such as V(k3s-gpu.service). At boot they wait for the plugin.
          - The default units of kubeadm, kubespray, EKS, RKE2, k3s, k0s and MicroK8s always do.
        type: list
        elements: str
        default: []
      bcd_device_plugin_grpcio_package:
        description: The distribution's package to install if the program's Python cannot import C(grpc).
        type: str
        default: python3-grpcio
