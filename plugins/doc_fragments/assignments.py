# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Documentation of the assignments option of cdi_holds."""

from __future__ import annotations


class ModuleDocFragment:
    """The assignments, each with its devices and its limits."""

    DOCUMENTATION = r"""
options:
  assignments:
    description:
      - The allocations to hold on this host, or with O(state=absent) to release. V([]) is refused, unless O(exclusive)
        is set.
      - One of O(assignments), O(signed_spec), O(passthrough), O(instances) or O(acknowledge) is required. With only
        O(acknowledge), the module neither reads nor changes holds.
    type: list
    elements: dict
    suboptions:
      allocation_id:
        description: The name of the hold, up to 80 letters, digits or underscores. Must be unique in the list.
        type: str
        required: true
      reservation_id:
        description:
          - The ID of the reservation that the allocation belongs to. It is written to the CDI spec and the env file, so
            the restrictions on env file lines apply to it.
        type: str
      binding:
        description:
          - The consumer of the devices. Use V(BINDING_HOLD) for a workload manager on the host, or
            V(BINDING_KUBERNETES) for the kubelet's device plugins.
          - Any other value fails the assignment with V(unsupported-binding).
          - Defaults to V(BINDING_HOLD). A NodeSpec has to set it.
        type: str
      devices:
        description:
          - The devices to hold. An entry has a C(count) of devices for the host to choose, or names one by its C(id).
          - Two holds cannot share a device, and a whole GPU cannot be held together with one of its parts. A GPU in MIG
            mode has no slots.
          - Required with O(state=present).
        type: list
        elements: dict
        suboptions:
          id:
            description:
              - The device ID. This is the UUID for a GPU, C(<gpu>/gi<g>/ci<c>) for a MIG device, or C(<gpu>/s<k>) for a
                slot of a shared GPU. Slots are numbered from 0.
              - Outside a signed spec, UUIDs are case-insensitive, C(<gpu>) can be an index, a quoted PCI address or
                V(all), and a MIG device can be given by its C(MIG-) UUID. The hold, its CDI names and its events always
                use the canonical ID.
              - M(bettercompute.bcd.host_info) lists the GPUs and MIG devices in
                RV(ignore:ansible_facts.bcd.gpus[].atoms).
            type: str
          count:
            description:
              - The number of devices that the host chooses, up to 4,096. They are whole GPUs, unless C(profile) or
                C(device_class) says otherwise. Not for a NodeSpec.
              - The host takes only healthy devices that nobody has or uses, on one NUMA node if it can. It spreads
                slots over the GPUs, and there accepts the work of other slots.
              - The hold keeps its devices. If one is gone, as after a new MIG layout, an idle hold chooses again.
              - If too few are free, the task fails and names who has the others. Use C(until) to wait.
            type: int
            version_added: 3.0.0
          profile:
            description: The profile of the MIG devices to choose, such as V(2g.20gb). C(count) then defaults to 1.
            type: str
            version_added: 3.0.0
          device_class:
            description:
              - The kind of device, V(gpu), V(gpu.mig) or V(gpu.slot). Any other value fails the assignment.
              - Derived from the ID by default. In a signed spec the default is V(gpu).
            type: str
      expires:
        description:
          - How long the hold waits for its workload, in seconds or as a duration such as V(10m). Only for a task's
            plain hold. A task that lists the hold again starts the wait again.
          - After that time, or a reboot, the hold gives way if it is idle. A run then releases it as soon as another
            hold, a unit or Slurm needs its device. A hold is not idle while its workload runs or is paused, or while a
            process computes on its device.
          - Until it has expired, maintenance treats the hold as a job. Without this option, the hold stays until it is
            released.
        type: raw
        version_added: 3.0.0
      limits:
        description:
          - Host resources to reserve with the devices. For V(BINDING_HOLD), the systemd slice
            C(bcd-alloc-<allocation_id>.slice) enforces them on cgroup v2. A Kubernetes hold only books memory and
            huge pages, and outside a NodeSpec fails with C(cpus), C(cpu_millis) or an C(env), which reach no pod.
          - The hold is bound only if its memory and huge pages fit beside the other holds and the virtual machines.
            Otherwise it fails with V(resources-exhausted).
        type: dict
        suboptions:
          cpus:
            description: The CPUs that the workload may use, as a CPU list such as V(0-15). At most 1,024 characters.
            type: str
          mems:
            description:
              - The NUMA nodes that the workload may allocate memory on, as a list such as V(0-1). At most 1,024
                characters.
            type: str
          cpu_millis:
            description: The CPU time limit, in thousandths of a CPU.
            type: int
          memory_bytes:
            description: The memory limit, in bytes or with a binary suffix. V(64G) and V(64Gi) both mean 64 GiB.
            type: int
          hugepages_2mi:
            description: The number of 2 MiB huge pages.
            type: int
          hugepages_1gi:
            description: The number of 1 GiB huge pages.
            type: int
      env:
        description:
          - Extra C(KEY=VALUE) lines for the env file C(/run/bcd/allocations/<allocation_id>.env). Keys that bcd sets
            itself are refused, and outside a NodeSpec those with a colon or a space.
          - Lines are written verbatim. If systemd or a shell reads the file, quote values that contain anything but
            letters, digits and C(_@%+=:,./-). Podman and Docker treat quotes as part of the value.
          - A new hold fails with V(unsupported-env) if a line has a command substitution outside single quotes, or
            if another line's trailing backslash or unclosed quote could expose one.
          - With such lines, only root and O(bettercompute.bcd.host_config#module:env_file_group), by default C(docker),
            can read the file. Results and diffs do not show the values.
        type: list
        elements: str
      instance_id:
        description: Accepted and ignored.
        type: str
"""
