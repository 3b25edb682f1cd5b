#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

DOCUMENTATION = r"""
---
module: slurm_gres
short_description: Give a host's free GPUs and MIG devices to Slurm
version_added: 1.0.0
description:
  - Writes the GPUs and MIG devices that no hold or virtual machine has into C(gres.conf), and returns the node's
    C(Gres=) value for C(slurm.conf). Other lines of the file stay. Slots, and GPUs that MPS serves, are not offered.
  - Holds, C(vfio) and C(gpu-sharing) refuse these devices until this module takes them back.
  - Never changes the devices under running jobs. It drains the node, and fails as C(Busy) until they have ended. Then
    it stops slurmd and writes the file. Once C(slurm.conf) has the same GPUs, and the prolog if they need it, it starts
    slurmd and ends its own drain.
  - Changes nothing, and fails as C(Busy), while a pod or a process outside Slurm computes on a device that Slurm would
    get.
  - The task fails while it waits, except for your edit of C(slurm.conf), for a reboot, and in check mode.
  - Later passes of C(mig-layout), also by the agent, finish such a change and keep the file in step with the layout.
  - Also writes C(bcd-task-prolog) beside the file. Set it as C(TaskProlog), so that C(CUDA_VISIBLE_DEVICES) names a
    job's devices by UUID.
  - Requires root, systemd and Slurm 22.05 or later, and does not use the helper. A host without GPUs needs no slurmd.
options:
  state:
    description:
      - V(present) gives Slurm the free devices. V(absent) takes all devices back.
    type: str
    choices: [present, absent]
    default: present
  exclude:
    description:
      - GPUs that Slurm does not get, or gives back, with all their MIG devices.
      - Each entry is an index, a UUID, a quoted PCI address, a PCI ID or V(all), or a mapping with one key below.
      - An entry that matches no GPU is refused, unless a GPU is on vfio-pci, where it cannot be identified.
      - If omitted, the last value stays. V([]) clears it.
    type: list
    elements: dict
    suboptions:
      uuid:
        description: The GPU's UUID.
        type: str
      pci:
        description: The GPU's PCI address, with its domain, or a PCI ID such as V(10de:2330).
        type: str
      index:
        description: The GPU's index in C(nvidia-smi), counting the GPUs that the C(vfio) unit has taken.
        type: int
      model:
        description: A case-sensitive glob over the product name.
        type: str
  exclude_devices:
    description:
      - The ids of single devices that Slurm does not get, or gives back, as in RV(devices). An index or a
        PCI address may replace the UUID.
      - When a GPU gets another layout, Slurm gets all its new MIG devices.
      - If omitted, the last value stays. V([]) clears it.
    type: list
    elements: str
  take_over:
    description:
      - Whether to turn other C(Name=gpu) and C(AutoDetect) lines of the file into comments. Otherwise the task refuses
        a file that has any, because they could offer held GPUs.
    type: bool
    default: false
  types:
    description:
      - The names of the GPU types, which jobs request as in C(--gres=gpu:h100:1). V("") for all means no types.
      - A key is a product such as V(h100_80gb_hbm3) or V(NVIDIA H100 80GB HBM3), a MIG profile such as V(3g.40gb),
        both as in V(h100_80gb_hbm3/3g.40gb), or V(all) for the rest. A key that matches no device is only noted.
      - Other devices keep the type that the node's C(gres.conf) or C(Gres=) gave them when this module first ran, or
        else are named after their product or profile.
      - If omitted, the last value stays. V({}) clears it. Renaming a type drains the node like any other change.
    type: dict
    version_added: 1.1.0
  path:
    description:
      - The path of C(gres.conf), beside C(slurm.conf). If that is a symbolic link, the file that it leads to.
      - A file that slurmd does not read, as on a configless node, or that other nodes may share, is refused.
    type: str
    default: /etc/slurm/gres.conf
extends_documentation_fragment:
  - bettercompute.bcd.everywhere
  - bettercompute.bcd.attributes
notes:
  - The prolog is required unless Slurm has all of the host's GPUs whole, and either C(ConstrainDevices) is on or they
    are of one model with C(/dev/nvidia<n>) in PCI order.
  - O(state=absent) leaves an empty prolog, because C(slurm.conf) may still name it.
  - The drop-in C(slurmd.service.d/bcd-gres.conf) keeps slurmd from starting while the file's device numbers or UUIDs
    are outdated.
  - To use this module on a configless node, give the node its own C(slurm.conf) and drop C(--conf-server).
  - If the directory is on a network file system or exported, make the shared C(gres.conf) a symbolic link to a local
    path, and set O(path) to that. The prolog is written beside it.
  - slurmd's directory is taken from C(-f) or C(SLURM_CONF) of C(slurmd.service). Otherwise it is C(/etc/slurm), or
    C(/opt/slurm/etc) for C(/opt/slurm/sbin/slurmd). If Slurm was built with another one, set C(SLURM_CONF).
  - GPU lines in an included file are refused even with O(take_over).
seealso:
  - module: bettercompute.bcd.slurm_node
  - module: bettercompute.bcd.mig_layout
  - module: bettercompute.bcd.cdi_holds
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Give Slurm every free GPU except the first, once the jobs have ended
  bettercompute.bcd.slurm_gres:
    exclude:
      - index: 0
  register: slurm
  until: slurm is succeeded or slurm.state == 'failed'
  retries: 60
  delay: 60
  become: true

- name: Choose the type names that jobs ask for
  bettercompute.bcd.slurm_gres:
    types:
      h100_80gb_hbm3: h100
      3g.40gb: h100_half
  become: true

- name: Take all GPUs back
  bettercompute.bcd.slurm_gres:
    state: absent
  become: true
"""

RETURN = r"""
gres:
  description:
    - The GPUs for the node's C(Gres=) in C(slurm.conf), also while the change is pending. Empty if Slurm gets none, and
      null if they are unknown.
  returned: always
  type: str
  sample: gpu:3g.40gb:2,gpu:h100_80gb_hbm3:1
node:
  description: The name of the node. Null if slurmctld has none for this host or does not respond.
  returned: always
  type: str
  sample: gpu-01
devices:
  description: Slurm's devices in the order of the file, each with its C(id), C(uuid), C(type) and device C(files).
  returned: always
  type: list
  elements: dict
withheld:
  description: The reason why Slurm does not get a device, by its id.
  returned: always
  type: dict
  sample: {GPU-5f1c2a90-0000-4000-8000-000000000001: it is excluded}
unit:
  description: Always V(slurm-gres).
  returned: always
  type: str
  sample: slurm-gres
state:
  description: V(converged), V(progressing) if a retry may help, or V(failed).
  returned: always
  type: str
  sample: converged
pending:
  description:
    - The reasons why the task is waiting, each with a C(reason) and a C(message).
    - V(Busy) means that jobs remain, or that a pod or a process uses a device that Slurm would get.
    - V(NotReady) means that slurmctld has other GPUs for the node than RV(gres), that C(slurm.conf) lacks the prolog,
      that slurmd is missing or has not registered, or that the GPUs have no driver yet.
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
  description: Informational messages that do not affect RV(state).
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
  description: V(Refused) if nothing was written and a retry cannot help, otherwise V(StepFailed).
  returned: failure
  type: str
refused_by_config:
  description: V(true) if root's C(/etc/bcd/config.toml) forbids the request or is invalid.
  returned: when that is the cause of a refusal
  type: bool
  version_added: 1.1.0
retryable:
  description: Whether a retry may succeed.
  returned: failure
  type: bool
"""

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.python_version import require_supported_python

require_supported_python()

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.module_options import GROUP_OPTIONS

OPTIONS = {
    "state": {"type": "str", "choices": ["present", "absent"], "default": "present"},
    "exclude": {
        "type": "list",
        "elements": "dict",
        "options": {
            "uuid": {"type": "str"},
            "pci": {"type": "str"},
            "index": {"type": "int"},
            "model": {"type": "str"},
        },
    },
    "exclude_devices": {"type": "list", "elements": "str"},
    "take_over": {"type": "bool", "default": False},
    "types": {"type": "dict"},
    "path": {"type": "str", "default": "/etc/slurm/gres.conf"},
    **GROUP_OPTIONS,
}


def main() -> None:
    from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.ansible_module import create_module, exit_with
    from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.slurm_gres.run import gres_result

    module = create_module(OPTIONS)
    exit_with(module, gres_result(module.params, module.check_mode))


if __name__ == "__main__":
    main()
