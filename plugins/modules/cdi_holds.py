#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

DOCUMENTATION = r"""
---
module: cdi_holds
short_description: Assign GPUs, MIG devices and slots to workloads through CDI
version_added: 0.1.0
description:
  - Creates a hold for each assignment. A hold consists of the CDI spec C(/etc/cdi/bcd-<allocation_id>.json), an env
    file for the workload manager, and a systemd slice if the assignment reserves CPUs or memory.
  - A container requests all devices of a plain hold as C(bcd.dev/gpu=<allocation_id>), unless the ID begins or ends
    with C(_), or a NodeSpec has brought the hold. Each device also has a name, its ID with C(/) replaced by C(_).
  - A task adds its holds to those that the host has, and releases only those that it names with O(state=absent).
  - An edited assignment replaces its hold. A plain hold is neither released nor edited while its container runs. The
    task then fails, and the hold stays as it is.
  - At every boot, C(bcd-holds.service) restores a hold's slice, env file and CDI spec before the container runtimes
    start. The first hold installs that service, and the last release removes it.
  - A new hold waits while Docker runs without CDI and no other runtime could use it.
  - An assignment that cannot be fulfilled is listed in RV(failures) and fails the task. The others are still bound.
  - Every bind, release and failure is journaled on the host, until you pass its ID to O(acknowledge).
options:
  state:
    description:
      - Whether to bind or to release the holds in O(assignments), and the entries of O(passthrough) and O(instances).
      - With V(absent), an assignment needs only its O(assignments[].allocation_id).
    type: str
    choices: [present, absent]
    default: present
    version_added: 2.0.0
  exclusive:
    description:
      - Whether to release every hold that O(assignments) lacks, except those that a NodeSpec has brought. Releases come
        before binds, so a GPU can move between allocations in one run.
      - O(passthrough), O(instances), O(max_cdi_version), O(slot_count), O(signing_key) and O(node_id) then also replace
        what earlier runs have set.
    type: bool
    default: false
    version_added: 2.0.0
  generation:
    description:
      - A version number for the assignments, which you increase with each change. It is included in events, and
        returned as RV(section.observed_generation) once the holds have converged or failed terminally.
    type: int
  allow_older_generation:
    description:
      - Whether to apply a O(generation) older than the newest one that the host has accepted, even if it releases a
        hold. By default such a run is refused.
      - The given generation then counts as the newest.
      - Applies to this run only, and never to O(signed_spec).
    type: bool
    default: false
    version_added: 1.0.0
  complete:
    description:
      - Whether the assignments are one section of the node's whole desired state, whose other section goes to
        M(bettercompute.bcd.host_section). A complete NodeSpec sets this.
      - O(generation) is then required.
    type: bool
    default: false
    version_added: 1.3.0
  take_over:
    description:
      - Whether input without a spec replaces the holds that NodeSpecs have brought, and removes those that it
        lacks. The host then forgets that a control plane owned them.
    type: bool
    default: false
    version_added: 1.4.0
  passthrough:
    description: GPUs that are reserved for virtual machines through VFIO. They cannot be held.
    type: list
    elements: dict
    suboptions:
      gpu:
        description: The GPU's UUID. An index, a PCI address or V(all) works if the NVIDIA driver has the GPU.
        type: str
        required: true
      instance:
        description: The ID of the virtual machine that uses the GPU.
        type: str
        required: true
  instances:
    description:
      - Virtual machines whose memory is reserved, and therefore unavailable to holds.
      - Running libvirt domains are counted automatically. An entry whose ID is the name or UUID of a running domain is
        counted once.
    type: list
    elements: dict
    suboptions:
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
  max_cdi_version:
    description:
      - The newest CDI version to write, such as V(0.5.0). Each spec uses the lowest version that can express its
        content, and omits fields that need a version above this one.
      - Defaults to the newest version that all installed runtimes with CDI support can read. The default is not lowered
        for a Kubernetes hold, or for an existing hold that at least one runtime can read. A note names each runtime
        that is too old.
      - If only a group may open a GPU's device nodes, the spec needs C(additionalGids), which requires Podman 5.1 or
        containerd 1.7.16. By default, the hold is not bound with an older runtime. Setting this option binds it without
        the field, provided the runtime gives the node to the container's user, as it does for a node without a C(uid).
        Dropping only the group of C(/dev/dri) produces a note.
    type: str
  slot_count:
    description:
      - The number of slots on each shared GPU, at least 1. Defaults to the C(replicas) of C(gpu-sharing). Without that
        unit, and in a NodeSpec, it is 48.
    type: int
  ignore_rollout:
    description:
      - Whether to bind a new plain hold during unfinished maintenance, which may then skip or fail the host. By
        default the hold waits as V(Busy). A host that a failed rollout took out of service still refuses it.
    type: bool
    default: false
    version_added: 1.3.0
  acknowledge:
    description:
      - The IDs of RV(events) that you have processed. Acknowledged events are not returned again.
      - With this option, even as V([]), the task returns all other events of the host.
    type: list
    elements: str
  signing_key:
    description:
      - The path on the host of the node's private key, which signs bind and release events. The key must be unencrypted
        PEM, of type Ed25519, P-256 or RSA (used with PSS).
      - The file must be owned by root and inaccessible to other accounts.
      - Requires O(node_id), and the Python package C(cryptography) on the host.
    type: str
  node_id:
    description: The control plane's ID for this node, which is included in events. Required with O(signing_key).
    type: str
  max_disruption:
    description: Ignored. Accepted so that C(module_defaults) can set it for the action group C(bettercompute.bcd.all).
    type: str
    choices: [none, service, gpu]
    default: gpu
  signed_spec:
    description:
      - A signed spec for this host, as returned in RV(bettercompute.bcd.sign_spec#module:envelope). It provides the
        assignments, the generation and the node ID. If these are also given as options, they must match the spec.
        An invalid assignment fails alone, with V(invalid-assignment).
      - Required if C(/etc/bcd/config.toml) on the host pins a signer, and refused if it does not. A task that only uses
        O(acknowledge) needs no spec.
      - Requires the Python package C(cryptography) on the host.
    type: dict
  fail_on:
    description:
      - Which outcomes fail the task. The task fails after all other holds were bound and released, and still returns
        the full result.
      - If unset, the task fails unless its holds are in effect. Only a Kubernetes hold may wait, for a reboot or for
        the pods of a release. Check mode fails only on what cannot be fulfilled, and a NodeSpec as with V(never).
      - V(terminal) fails if an assignment cannot be fulfilled, for example because its GPU is missing.
      - V(failed) also fails if a step failed that a retry may fix.
      - V(progressing) also fails if a hold is waiting or, in check mode, if any change is pending.
      - V(never) fails only on invalid options, or if the host cannot be managed at all.
    type: str
    choices: [terminal, failed, progressing, never]
    version_added: 1.0.0
attributes:
  check_mode:
    description: Reports the planned steps without changing the host.
    support: full
  diff_mode:
    description: Shows changes to CDI specs and env files.
    support: full
extends_documentation_fragment:
  - bettercompute.bcd.assignments
notes:
  - A hold is bound only if a container could use it. It waits while NVIDIA's CDI spec names a missing path, lacks a
    device node that CUDA needs, has outdated device numbers, or is missing. A slot also waits for the MPS control pipe.
    Existing holds keep their specs meanwhile, and the state is V(progressing).
  - A NodeSpec's hold is bound without NVIDIA's CDI spec, unless the host accepts only CDI.
  - The assignments that a failed or killed task has not bound are forgotten, so nothing binds them later.
  - A hold is not released while a malformed assignment names its device.
  - A Kubernetes hold is withdrawn at once, and released when no pod uses its devices. Pods
    that have succeeded or failed do not count. Their phase is read from the API server with the kubelet's credentials.
  - The journal keeps the newest 10,000 events. A run that gets all events reports those that were dropped, in RV(notes)
    and RV(journal). Changes of conditions have their own limit of 500, which spares the latest of each condition.
  - If the journal cannot be written, a release still removes the CDI spec and the env file. The devices stay reserved
    until a later run can journal it.
  - Keys can be in snake_case or camelCase, numbers and booleans can be strings, and a one-element list can be written
    as its element.
seealso:
  - module: bettercompute.bcd.host_info
  - module: bettercompute.bcd.container_toolkit
  - module: bettercompute.bcd.gpu_sharing
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Hold the first GPU with CPUs and memory
  bettercompute.bcd.cdi_holds:
    assignments:
      - allocation_id: alloc_01jz8k2v
        reservation_id: rsv_01jz8k1q
        devices:
          - id: "0"
        limits:
          cpus: 0-15
          mems: "0"
          memory_bytes: 64G
  register: held

- name: Acknowledge the events
  bettercompute.bcd.cdi_holds:
    acknowledge: "{{ held.events | map(attribute='id') }}"

- name: Release the hold
  bettercompute.bcd.cdi_holds:
    assignments:
      - allocation_id: alloc_01jz8k2v
    state: absent

- name: Hold any two GPUs for a job, and wait up to an hour for them
  bettercompute.bcd.cdi_holds:
    assignments:
      - allocation_id: job_42
        devices:
          - count: 2
        expires: 10m
  register: held
  until: held is succeeded
  retries: 120
  delay: 30

- name: Release all holds
  bettercompute.bcd.cdi_holds:
    assignments: []
    exclusive: true
"""

RETURN = r"""
bound:
  description: The allocations that this run bound, or would bind in check mode.
  returned: when O(assignments) is given
  type: list
  elements: str
  sample: [alloc_01jz8k2v]
kept:
  description: The allocations that were already held and remain so.
  returned: when O(assignments) is given
  type: list
  elements: str
others:
  description:
    - The holds of other writers.
    - Each entry has a C(writer), a C(unit), which may be V(holds), and the names of its C(settings) there. A unit's
      only writer has no names.
    - A writer is V(spec), V(fleet), V(inventory), V(named NAME), V(task), or V(shared) for C(exclusive=false).
  returned: in check mode, if there are any
  type: list
  elements: dict
  version_added: 3.0.0
released:
  description: The allocations that this run released.
  returned: when O(assignments) is given
  type: list
  elements: str
releasing:
  description: Withdrawn Kubernetes allocations whose devices may still be in use by pods.
  returned: when O(assignments) is given
  type: list
  elements: str
holds:
  description:
    - All holds of the host after the run, or before it in check mode. Each has an C(allocation_id), C(binding),
      C(devices), the C(generation) at which it was bound, and the CDI names of its devices in C(cdi_devices).
  returned: when O(assignments) is given
  type: list
  elements: dict
chosen:
  description: The IDs of the devices of each of this task's holds with a C(count), also in check mode.
  returned: when there are any
  type: dict
  sample: {job_42: [GPU-5f1c2a90-0000-4000-8000-000000000001]}
  version_added: 3.0.0
cdi_devices:
  description: The CDI names of the devices of this task's assignments, for C(podman run --device).
  returned: when O(assignments) is given
  type: list
  elements: str
  sample: [bcd.dev/gpu=GPU-5f1c2a90-0000-4000-8000-000000000001_gi1_ci0]
journal:
  description: The size of the event backlog.
  returned: when RV(events) is cut to its limit, or the task gets all events and the host has ever dropped one
  type: dict
  contains:
    waiting:
      description: The number of unacknowledged events.
      type: int
    dropped:
      description: The total number of events that the host has dropped undelivered.
      type: int
failures:
  description:
    - The assignments that cannot be fulfilled, each with an C(allocation_id), C(reason) and C(message).
    - The reason is the first that applies of V(invalid-assignment), V(hold-differs), V(unsupported-binding),
      V(node-unprivileged), V(unsupported-env), V(unsupported-device), V(device-missing), V(overlap),
      V(device-unhealthy) and V(resources-exhausted).
  returned: when O(assignments) is given
  type: list
  elements: dict
  sample:
    - allocation_id: alloc_01jz8k3x
      reason: overlap
      message: GPU-5f1c2a90-0000-4000-8000-000000000001 is assigned to alloc_01jz8k2v
events:
  description:
    - The unacknowledged events, oldest first. Each has an C(id), a C(type) (V(AllocationBound), V(AllocationReleased)
      or V(AllocationFailed)) and a C(body), which is a string of canonical JSON.
    - A task gets only the events of the holds that it lists or releases. One without O(assignments), with
      O(acknowledge) or O(exclusive), or with a NodeSpec gets all.
    - With O(bettercompute.bcd.host_config#module:condition_events), there are also events of the type
      V(node.condition.changed), when a condition appears, changes its reason or ends. They are unsigned. The body has
      C(boot_id), C(condition), C(hostname), C(node_id), C(time), C(type), and C(sequence), which counts the changes.
    - An ended condition has the status V(false) and its last reason. A unit's condition ends only in a pass over the
      whole section that can probe the unit.
    - With O(signing_key), bind and release events also have a C(signature) and a C(key_id). The signature is in base64
      and covers C(attested-report), a newline and the body. The key ID is C(sha256/) followed by the base64 digest of
      the public key.
    - Limited to 1,000 events and 1 MiB of bodies. Acknowledge them to get the next ones.
    - In check mode, only events from earlier runs are returned.
  returned: always
  type: list
  elements: dict
  sample:
    - id: bound-alloc_01jz8k2v-42-1760000000
      type: AllocationBound
      body: '{"allocation_id":"alloc_01jz8k2v","type":"AllocationBound"}'
section:
  description: The overall status of the assignments.
  returned: when O(assignments) is given
  type: dict
  contains:
    state:
      description: V(CONVERGED), V(PROGRESSING) if another run may help, or V(FAILED).
      type: str
      sample: CONVERGED
    message:
      description: The failures, each prefixed with its allocation ID, and anything that has not converged yet.
      type: str
    reason:
      description: V(StaleGeneration) if the input was refused for its age, otherwise absent.
      type: str
      version_added: 1.3.0
    observed_generation:
      description: The last O(generation) that ended as V(CONVERGED) or V(FAILED).
      type: int
    conditions:
      description: The same as RV(conditions).
      type: list
      elements: dict
unit:
  description: Always V(devices).
  returned: always
  type: str
  sample: devices
state:
  description: RV(section.state) in lower case.
  returned: always
  type: str
  sample: converged
pending:
  description: The reasons why holds are waiting, each with a C(reason) and a C(message).
  returned: always
  type: list
  elements: dict
agent:
  description: The activity of the agent that the C(bcd_agent) role installs. Each repair is reported once.
  returned: when the agent's last pass did not end successfully, or it has unreported repairs
  type: dict
  contains:
    last:
      description:
        - The outcome of the agent's last pass. C(at) is the Unix time at which this outcome first occurred, and
          C(boot_id) identifies the boot. C(host) and C(devices) each have a C(state) and a C(message), or are null if
          the agent does not manage them.
      type: dict
    repairs:
      description:
        - The repairs since the last report, each with a time (C(at)), a C(unit) (V(devices) for holds) and an
          C(action).
      type: list
      elements: dict
      sample:
        - at: 1760000000
          unit: sysctl
          action: Set vm.swappiness to 10
reboot_required:
  description: Always V(false), because holds never need a reboot.
  returned: always
  type: bool
reboot_now:
  description: Always V(false), because holds never need a reboot.
  returned: always
  type: bool
  version_added: 1.7.0
conditions:
  description:
    - Problems for an operator or a control plane to act on. Each entry has a C(type), C(status), C(reason) and
      C(message).
    - V(KubernetesReleaseStuck) means that pods have blocked a release for more than five minutes.
      V(KubernetesReleasesUnreadable) means that the pending releases cannot be read, so every GPU counts as claimed.
    - V(HoldsNotRestored) means that C(bcd-holds.service) failed in this boot.
    - On a host with a Kubernetes hold, the device plugin adds V(ForeignGpuExposure) if pods can get GPUs in another
      way, and V(KubernetesDevicesUnavailable) if it skips a hold, marks a device unhealthy or is not running.
  returned: always
  type: list
  elements: dict
steps:
  description:
    - The steps that were run or planned, in order. Each entry has an C(action), its C(disruption) level and a C(done)
      flag.
    - In check mode, a step that cannot be predicted also has C(known_after), the event that it depends on.
  returned: always
  type: list
  elements: dict
notes:
  description:
    - Messages that do not affect the state.
  returned: always
  type: list
  elements: str
advice:
  description: The RV(notes) that need attention, which are printed as warnings.
  returned: when there are any, but a mere caveat only until the host has converged
  type: list
  elements: str
  version_added: 1.2.0
reason:
  description: V(Refused) if an option is invalid and nothing was written, otherwise V(StepFailed).
  returned: on an error
  type: str
refused_by_config:
  description: V(true) if root's C(/etc/bcd/config.toml) forbids the request or is invalid.
  returned: when that is the cause of a refusal
  type: bool
  version_added: 1.1.0
retryable:
  description: Whether a retry may succeed.
  returned: on an error
  type: bool
"""

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.python_version import require_supported_python

require_supported_python()

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.module_options import (
    HOLDS_OPTIONS,
    HOLDS_RULES,
    PRIVATE_HOLDS_OPTIONS,
)

OPTIONS = HOLDS_OPTIONS
PRIVATE_OPTIONS = PRIVATE_HOLDS_OPTIONS
RULES = HOLDS_RULES


def main() -> None:
    from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.ansible_module import create_module, exit_with
    from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.holds import holds_result

    module = create_module(OPTIONS, PRIVATE_OPTIONS, **RULES)
    exit_with(module, holds_result(module.params, module.check_mode))


if __name__ == "__main__":
    main()
