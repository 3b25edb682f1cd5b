# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
argument_specs:
  main:
    short_description: Assign a host's GPUs, MIG devices and slots to workloads
    version_added: 0.1.0
    author:
      - bettercompute (@bettercompute)
    description:
      - Creates a hold for each assignment. Optionally posts the resulting events to an HTTPS endpoint from the
        controller.
      - Sets C(bcd_devices_status) to the result of M(bettercompute.bcd.cdi_holds), even if the role fails.
      - Set C(bcd_writer) to give the input a name. A named writer releases its own holds that the list lacks, and no
        others. Set it in the inventory to name that inventory. In a play, it counts only in the C(vars) of the call
        that also passes O(bcd_devices_assignments).
      - Import the role with C(rolespec_validate=false). The module validates the same values, and accepts spellings
        that Ansible's role validation rejects, such as camelCase keys and sizes with a suffix.
      - A variable that is set but cannot be templated fails the host, and no hold changes.
      - In check mode, the role reports what it would bind and release, and posts no events.
    options:
      bcd_devices_assignments:
        description:
          - The allocations to hold on the host.
          - From the inventory or C(-e), or with C(bcd_writer), it releases the holds that it has listed before and now
            lacks. From a play, a role, C(set_fact) or C(include_vars), it only adds holds, and V([]) is then refused
            without O(bcd_devices_exclusive).
          - A plain hold is neither released nor edited while its container runs.
          - If the variable is unset or C(omit), and no signed spec manages holds, the role changes no hold.
          - An empty string is refused. So is null, unless a signed spec is given.
        type: list
        elements: dict
        options:
          allocation_id:
            description: The name of the hold, up to 80 letters, digits or underscores. Must be unique in the list.
            type: str
            required: true
          reservation_id:
            description:
              - The ID of the reservation that the allocation belongs to. It is written to the CDI spec and the env
                file, so the restrictions on env file lines apply to it.
            type: str
          binding:
            description:
              - V(BINDING_HOLD) for a workload manager on the host, or V(BINDING_KUBERNETES) for the kubelet's device
                plugins. Any other value fails the assignment. Defaults to V(BINDING_HOLD).
            type: str
          devices:
            description:
              - The devices to hold. An entry has a C(count) of devices for the host to choose, or names one by its
                C(id). Two holds cannot share a device. Required with O(bcd_devices_state=present).
            type: list
            elements: dict
            options:
              id:
                description:
                  - The device ID. This is the UUID for a GPU, C(<gpu>/gi<g>/ci<c>) for a MIG device, or C(<gpu>/s<k>)
                    for a slot of a shared GPU. Slots are numbered from 0.
                  - C(<gpu>) can also be an index, a quoted PCI address or V(all), and a MIG device can be given by its
                    C(MIG-) UUID.
                type: str
              count:
                description:
                  - The number of free, healthy devices that the host chooses. They are whole GPUs, unless C(profile) or
                    C(device_class) says otherwise.
                type: int
                version_added: 3.0.0
              profile:
                description: The profile of the MIG devices to choose, such as V(2g.20gb).
                type: str
                version_added: 3.0.0
              device_class:
                description: The kind of device, V(gpu), V(gpu.mig) or V(gpu.slot). Derived from the ID by default.
                type: str
          expires:
            description:
              - How long the hold waits for its workload, such as V(10m). See
                O(bettercompute.bcd.cdi_holds#module:assignments[].expires). Not from the inventory, or with
                C(bcd_writer).
            type: raw
            version_added: 3.0.0
          limits:
            description: Host resources to reserve with the devices. For V(BINDING_HOLD), a systemd slice enforces them.
            type: dict
            options:
              cpus:
                description:
                  - The CPUs that the workload may use, as a CPU list such as V(0-15). At most 1,024 characters.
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
                description:
                  - The memory limit, in bytes. With C(rolespec_validate=false), V(64G) and V(64Gi) also work, and both
                    mean 64 GiB.
                type: int
              hugepages_2mi:
                description: The number of 2 MiB huge pages.
                type: int
              hugepages_1gi:
                description: The number of 1 GiB huge pages.
                type: int
          env:
            description:
              - Extra C(KEY=VALUE) lines for the hold's env file, which only root and one group can then read. Results
                do not show the values.
              - See O(bettercompute.bcd.cdi_holds#module:assignments[].env) for quoting and restrictions.
            type: list
            elements: str
            # Not no_log, unlike the module's: after a wrong type, Ansible would mask a value such as 0 in all output.
          instance_id:
            description: Accepted and ignored.
            type: str
      bcd_devices_state:
        description: Whether to bind or to release O(bcd_devices_assignments). Defaults to V(present).
        type: str
        choices: [present, absent]
        version_added: 2.0.0
      bcd_devices_exclusive:
        description:
          - Whether to release every hold that O(bcd_devices_assignments) lacks, except those that a NodeSpec has
            brought. Defaults to V(false).
        type: bool
        version_added: 2.0.0
      bcd_devices_generation:
        description:
          - A version number for the assignments, which you increase with each change. It is included in events, and
            returned as C(observed_generation) once the holds have converged or failed terminally.
        type: int
      bcd_devices_allow_older_generation:
        description:
          - Whether to apply a generation older than the newest one that the host has accepted, even if it releases a
            hold. Never applies to a signed spec.
          - Defaults to V(false). Set it for a single run with C(-e).
        type: bool
      bcd_devices_take_over:
        description:
          - Whether the variables replace the holds that NodeSpecs have brought, and remove those that they
            lack. Otherwise a run without a spec keeps them.
          - Defaults to V(false). Set it for a single run with C(-e), when a host leaves its control plane.
        type: bool
      bcd_devices_passthrough:
        description:
          - GPUs that are reserved for virtual machines through VFIO. They cannot be held.
          - Requires O(bcd_devices_assignments).
        type: list
        elements: dict
        options:
          gpu:
            description: The GPU's UUID. An index, a PCI address or V(all) works if the NVIDIA driver has the GPU.
            type: str
            required: true
          instance:
            description: The ID of the virtual machine that uses the GPU.
            type: str
            required: true
      bcd_devices_instances:
        description:
          - Virtual machines whose memory is reserved, and therefore unavailable to holds. Running libvirt domains are
            counted automatically.
        type: list
        elements: dict
        options:
          id:
            description: The ID of the virtual machine.
            type: str
            required: true
          memory_bytes:
            description: The memory of the virtual machine, in bytes.
            type: int
          hugepages:
            description: Whether the memory is backed by huge pages.
            type: bool
      bcd_devices_max_cdi_version:
        description:
          - The newest CDI version to write, such as V(0.5.0). Defaults to the newest version that all installed
            runtimes can read. See O(bettercompute.bcd.cdi_holds#module:max_cdi_version).
        type: str
      bcd_devices_slot_count:
        description:
          - The number of slots on each shared GPU. See O(bettercompute.bcd.cdi_holds#module:slot_count).
        type: int
      bcd_devices_ignore_rollout:
        description:
          - Whether to bind a new plain hold during unfinished maintenance. Defaults to V(false).
        type: bool
        version_added: 1.3.0
      bcd_devices_signing_key:
        description:
          - The path on the host of the node's private key, which signs bind and release events. Requires
            O(bcd_devices_node_id). See O(bettercompute.bcd.cdi_holds#module:signing_key) for the key format.
        type: str
        no_log: false
      bcd_devices_node_id:
        description:
          - The control plane's ID for this node, which is included in events. Required with O(bcd_devices_signing_key).
        type: str
      bcd_devices_signed_spec:
        description:
          - A signed spec for this host, as returned by M(bettercompute.bcd.sign_spec). Defaults to
            C(bcd_converge_signed_spec).
          - It provides the assignments, the generation and the node ID. If these are also set as variables, they must
            match the spec. If the spec does not manage holds, the role does nothing.
        type: dict
      bcd_devices_fail_on:
        description:
          - Which outcomes fail the role on a host. The role fails once, after the other holds were bound and the events
            were delivered.
          - If unset, the role fails unless its holds are in effect, or wait for a reboot, a rollout or the pods of a
            release. Check mode and a NodeSpec fail as with V(failed).
          - V(terminal) fails if an assignment cannot be fulfilled. V(failed) also fails if a step failed.
            V(progressing) also fails if a hold is waiting. V(never) does not fail on the outcome of any assignment.
        type: str
        choices: [terminal, failed, progressing, never]
      bcd_devices_events_url:
        description:
          - The C(https://) URL to which the controller posts the host's events, as a JSON list of the oldest 1,000. The
            URL is not logged.
          - A 2xx response accepts all events, unless its JSON body C({"accepted":[ids]}) lists specific ones. Accepted
            events are acknowledged on the host.
          - Events that are not accepted do not fail the role. They are reported, and sent again by the next run.
          - The request uses the task's C(environment) and the C(module_defaults) of M(ansible.builtin.uri).
          - See RV(bettercompute.bcd.cdi_holds#module:events) for the fields and signatures.
          - With C(bcd_config_condition_events), they include the changes of conditions, also on a host without holds.
          - If omitted, the host keeps the newest 10,000 events, and a run returns only those of its own holds.
        type: str
      bcd_devices_events_headers:
        description: HTTP headers for O(bcd_devices_events_url), such as C(Authorization). They are not logged.
        type: dict
        no_log: true
      bcd_devices_events_ca_path:
        description:
          - The path on the controller of a CA bundle for verifying O(bcd_devices_events_url). Defaults to the system's
            trust store.
        type: str
