#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

DOCUMENTATION = r"""
---
module: host_status
short_description: Report a host's status against its last applied configuration
version_added: 0.1.0
description:
  - Compares the host with its stored configuration, and returns the state of each unit, each GPU's owners and
    health, holds, the patch state, trust settings and the agent's repairs.
  - To find the owners, this queries the kubelet, the API server and slurmctld on a host that has them.
  - The stored configuration is the last accepted signed spec if the host requires signatures, otherwise the last
    applied configuration.
  - Changes nothing. Without root or the helper, values that only root can read are null and are listed in
    RV(unreadable).
extends_documentation_fragment:
  - bettercompute.bcd.everywhere
  - bettercompute.bcd.attributes.read_only
author:
  - bettercompute (@bettercompute)
seealso:
  - module: bettercompute.bcd.host_doctor
  - module: bettercompute.bcd.host_info
"""

EXAMPLES = r"""
- name: Get the host's status
  bettercompute.bcd.host_status:
  register: status

- name: Show the held slots
  ansible.builtin.debug:
    msg: "{{ status.gpus | map(attribute='slots') | flatten }}"
"""

RETURN = r"""
state:
  description:
    - The worst of the states of the units, the holds and RV(rollout), V(converged), V(progressing) or V(failed).
      V(unknown) if it cannot be determined.
    - V(unmanaged) if the host has no stored configuration, or only units that its C(config.toml) disables. RV(kept)
      gives the reason.
  returned: always
  type: str
  sample: progressing
kept:
  description: The source of the stored configuration, or the reason why there is none.
  returned: always
  type: str
  sample: the last applied configuration
writers:
  description:
    - Who has set which units, settings and holds.
    - Each entry has a C(writer), a C(unit), which may be V(holds), and the names of its C(settings) there. A unit's
      only writer has no names.
    - A writer is V(spec), V(fleet), V(inventory), V(named NAME), V(task), or V(shared) for C(exclusive=false).
  returned: if the stored configuration is readable
  type: list
  elements: dict
  version_added: 3.0.0
unenforced:
  description: The units that stay on the host although their writers have dropped them. RV(units) omits them.
  returned: if the stored configuration is readable
  type: list
  elements: str
  version_added: 3.0.0
hostname:
  description: The kernel's hostname.
  returned: always
  type: str
  sample: gpu-01
version:
  description: The version of the collection or C(bcd) program that produced the status.
  returned: always
  type: str
  sample: 1.3.0
root:
  description: Whether the status was collected as root.
  returned: always
  type: bool
units:
  description:
    - The managed units, in the order of application. Each has C(unit), C(state), C(pending), C(conditions), C(notes)
      and the C(steps) that a pass would run. A failed unit also has C(msg), C(reason) and C(retryable).
    - C(absent) and C(removal) mark a unit that the next pass will remove, as in M(bettercompute.bcd.host_plan).
  returned: always
  type: list
  elements: dict
  sample:
    - unit: cpu
      state: progressing
      pending:
        - reason: RebootRequired
          message: 'cpu: To isolate CPUs 4-63, reboot the node.'
      conditions: []
      steps: []
      notes: []
section:
  description: The overall status of the units, as in M(bettercompute.bcd.host_plan). Null if no section is stored.
  returned: always
  type: dict
next_boot_broken:
  description: The condition V(NextBootBroken), with a C(type), a C(status), a C(reason) and the fix in its C(message).
  returned: when the next boot is known to fail, or to leave the GPUs without a driver
  type: dict
  version_added: 1.3.0
devices:
  description:
    - The status of the assignments, with C(state), C(message), C(observed_generation), C(conditions), C(failures) and
      C(releasing), as in M(bettercompute.bcd.cdi_holds). Null if no assignments are stored.
    - C(bound), C(kept), C(released), C(holds), C(steps), C(pending) and C(notes) describe the next pass. If it would
      fail, C(reason), C(retryable) and C(msg) are also set. C(advice) has any warnings.
  returned: always
  type: dict
rollout:
  description:
    - An unfinished or failed rollout, or null. Its C(phase) is V(planned), V(draining), V(applying), V(failed),
      V(rolling_back), V(rolled_back), or V(unknown) if a state file is damaged. It is V(paused) if a reboot or a
      reset has left GPU clients paused, and V(patching) from the start of a patch until its verification. It is
      V(waiting) while a host stays drained between runs, for its jobs or for its new Gres in Slurm. Any
      other unfinished or failed reboot or reset is V(unverified).
    - C(interrupted) is true if it has begun and no run is working on the host. C(state) is V(failed) after a failure or
      an interruption, and otherwise V(progressing).
    - C(units) are those that it is to change, C(reason) is the failure or else the change, and C(message) has the next
      command.
  returned: always
  type: dict
  version_added: 1.1.0
patch:
  description:
    - The patch state, or null if it cannot be read. Times are Unix times, or null if there is none.
    - C(last_request) is the last finished C(bcd_reboot_request), and C(finished_at) is its time, which release 1.3.0
      did not store. C(finished) lists the latest requests, oldest first. C(reboots) lists those since the last patch.
    - C(patched_at) is the time of the last complete patch. C(left_out) lists the updates that the last patch did not
      install, each with a C(cause), its C(packages) and a C(message). The patch is complete if every cause is V(Site),
      V(UnitLock) or V(Phasing). The others are V(Conflict), V(KernelLock), V(OldRelease), V(NotRequested) and
      V(KernelNotBooted).
    - C(last_update) is null, or has the time C(at), a C(summary), the C(packages) and the C(warnings) of bcd's last
      update of the system. The playbook C(patch) expects a patch from C(cutoff) on.
    - C(overdue) is true from C(overdue_at) on, which follows from C(bcd_reboot_overdue_days). It does not affect
      RV(state).
    - C(pending) lists the requests that a run has found the host to lack.
    - C(wait) is null unless the host has a reason of its own, with a C(code) and a C(message). The code is
      V(InProgress), V(PatchUnfinished), V(KeptDrain), V(AwaitsReboot), or that of the blocker that the last unattended
      run found for its C(request). C(leased) is whether a maintenance run has its lease on the host.
    - A few hosts of a pool have C(pool_notes), which the report uses for unreachable hosts. By inventory name, each has
      C(noted_at), C(in_maintenance), C(overdue_at) and C(overdue).
  returned: always
  type: dict
  version_added: 1.4.0
  sample:
    last_request: 2026-11
    finished_at: 1793671200
    patched_at: 1793671200
    overdue_at: 1797559200
    overdue: false
    finished: [2026-10, 2026-11]
    reboots: []
    left_out: []
    cutoff: null
    last_update: null
    pending: [2026-12]
    wait: null
    leased: false
    pool_notes: {}
reboot:
  description: Whether the last pass in this boot found that a reboot is C(required), and the C(reasons) by unit.
  returned: always
  type: dict
  sample: {"required": false, "reasons": {}}
gpus:
  description:
    - The GPUs, with C(index), C(uuid), C(pci), C(name), C(mig_mode), C(layout), C(slices), C(sharing), C(allocations),
      C(processes) and C(holders), as in M(bettercompute.bcd.host_info).
    - Each entry of C(mig_devices) also has an C(allocation_id), which is null if no hold has it. C(slots) lists the
      held slots, each with its C(slot) number and C(allocation_id).
    - C(owners) lists who has the GPU or a part of it, and is null if the host's tenants could not be read. Only an
      empty list means nobody. An owner has the C(kind) and C(name) of a tenant, and its C(parts), such as V(gi1/ci0) or
      V(s3), which are empty for the whole GPU. C(certain) is false if it only may have this GPU, and C(name) is null if
      owners of that kind could not be read.
    - C(health) is V(healthy), V(sick), or V(unknown), as with the health checks off. C(problems) has the codes of
      the findings that make the GPU sick.
  returned: always
  type: list
  elements: dict
unlisted_gpus:
  description:
    - The NVIDIA GPUs that RV(gpus) lacks, with the same keys. They are on vfio-pci, have no working driver, or have
      left the bus. The PCI address stands in for an unknown C(uuid).
  returned: always
  type: list
  elements: dict
  version_added: 1.1.0
gpu_usage:
  description:
    - The table of GPUs, with a row for each whole GPU, MIG device and held slot. A row has the C(device), such as V(0)
      or V(0/gi1/ci0), its C(id), its C(model) or profile, and its GPU's C(health) and C(problems).
    - C(owners) says in words who has it, and C(idle) whether that is a hold that nothing uses. C(accounts) are those of
      its processes, and C(memory_mib) is the GPU memory that they use. C(since) is the Unix time at which the hold was
      bound, or else the first of those processes started. An unknown number is null.
  returned: always
  type: list
  elements: dict
  version_added: 3.0.0
holds:
  description: The allocations that hold GPUs on this host, as in M(bettercompute.bcd.host_info).
  returned: always
  type: list
  elements: dict
numa:
  description: The NUMA nodes and their huge pages, as in M(bettercompute.bcd.host_info).
  returned: always
  type: list
  elements: dict
  sample:
    - id: 0
      cpus: 0-31
      memory: 270049087488
      hugepages: {"2Mi": {"total": 512, "free": 512, "surplus": 0}}
kernel:
  description: The release of the running kernel.
  returned: always
  type: str
  sample: 6.12.48+deb13-amd64
driver:
  description: The full version of the loaded NVIDIA driver, or null.
  returned: always
  type: str
  sample: 580.95.05
ended_branch:
  description: A warning, with the way to a supported branch.
  returned: when NVIDIA has ended the installed driver's branch
  type: str
  version_added: 3.0.0
trust:
  description:
    - The host's trust settings. C(signed) is whether signed specs are required, and C(demand) explains why. C(pins) has
      the number of pinned C(command_roots) and whether a C(join_key) is pinned.
    - C(node_id) is the ID that specs must carry, and C(binding) is its source, V(join record) or V(first accepted
      spec). C(generation) is that of the last accepted spec, and C(trust_bundle) is the newest bundle version. C(fault)
      describes any error in these settings.
  returned: always
  type: dict
  sample:
    signed: true
    demand: command_root_sha256 in /etc/bcd/config.toml requires a signed spec
    pins: {"command_roots": 1, "join_key": false}
    node_id: node-1
    binding: join record
    generation: 7
    trust_bundle: null
    fault: null
health:
  description:
    - The health of the GPUs, with the keys of M(bettercompute.bcd.gpu_health). C(healthy) is null if the check could
      not run, and C(error) says why. Its conditions are also among those of RV(section).
  returned: on a host with the NVIDIA driver, unless the health checks are off
  type: dict
  version_added: 1.1.0
agent:
  description:
    - The agent's history. C(last) is the outcome of its last pass, with a C(state) and C(message) for C(host) and
      C(devices), or null before the first pass. C(repairs) lists the latest repairs, each with C(at), C(unit) and
      C(action). C(fault) is set if the history cannot be read, or if the agent is from another major release.
    - Entries other than drift repairs also have a C(kind), which is V(removing) for a step of a removal, V(removed) or
      V(released).
  returned: always
  type: dict
unreadable:
  description: A message for each part that could not be read.
  returned: always
  type: list
  elements: str
report:
  description: The status as human-readable lines of about 100 columns.
  returned: always
  type: list
  elements: str
"""

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.python_version import require_supported_python

require_supported_python()

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.module_options import GROUP_OPTIONS

OPTIONS = GROUP_OPTIONS


def main() -> None:
    from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.ansible_module import create_module, exit_with
    from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.status import status_result

    exit_with(create_module(OPTIONS), status_result())


if __name__ == "__main__":
    main()
