#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

DOCUMENTATION = r"""
---
module: gpu_reset
short_description: Reset idle GPUs and restore their settings
version_added: 1.0.0
description:
  - Resets GPUs with C(nvidia-smi --gpu-reset), then restores their MIG layout, power limit and compute mode. Every run
    resets them again.
  - Resets none of the GPUs if a hold, a pod, a Slurm job, a virtual machine, a container or a process has one of them.
    A Kubernetes hold does not count while bcd has cordoned the Node.
  - Stops nvidia-persistenced and DCGM, and unloads an unused C(nvidia_drm), for the time of the reset. IMEX is stopped
    too, but only if no GPU of the host is in use.
  - Clears the GPUs' health findings that have the verdict V(reset).
  - If a run is killed, the next run or the agent restarts the services and restores the settings.
  - Requires root, and does not use the helper.
notes:
  - An unused MPS service is stopped and started too. Stop other monitors, such as NVIDIA's device plugin, yourself.
  - MIG instances return to their places but may get new UUIDs, so an applied C(container-toolkit) unit is converged.
    A GPU that was too sick to report its settings gets those of the applied units.
  - Nothing stops a process from opening a GPU during the reset. The C(bettercompute.bcd.reset) playbook drains the host
    first.
options:
  gpus:
    description:
      - The GPUs to reset, each as an index, a UUID, a quoted PCI address, a PCI ID or V(all). V([]) only
        finishes an interrupted reset.
      - An index is the one that C(nvidia-smi) prints now. V(all) leaves out the GPUs on vfio-pci.
    type: list
    elements: str
    required: true
  ignore_containers:
    description:
      - Resets a GPU although a container was given it, as long as none of its processes has the GPU open. Restart a
        container with a MIG device afterwards.
    type: bool
    default: false
    version_added: 1.2.0
  max_disruption:
    description:
      - The highest disruption that is allowed. Below V(gpu), the reset is held back and listed in RV(pending).
    type: str
    choices: [none, service, gpu]
    default: gpu
  signed_spec:
    description: Ignored. Accepted so that C(module_defaults) can set it for the action group C(bettercompute.bcd.all).
    type: dict
attributes:
  check_mode:
    description: Checks that the GPUs are free, and reports the planned steps.
    support: full
  diff_mode:
    description: The module returns no diff.
    support: none
seealso:
  - module: bettercompute.bcd.gpu_health
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Check the GPUs
  bettercompute.bcd.gpu_health:
  register: health
  become: true

- name: Reset those that need it
  bettercompute.bcd.gpu_reset:
    gpus: "{{ health.findings | selectattr('verdict', 'eq', 'reset') | map(attribute='pci') | unique }}"
  become: true
"""

RETURN = r"""
reset:
  description: The UUIDs of the GPUs that were reset, or in check mode would be.
  returned: always
  type: list
  elements: str
health:
  description: The health after the reset, with the keys of M(bettercompute.bcd.gpu_health).
  returned: when a GPU of a monitored host was reset
  type: dict
unit:
  description: Always V(gpu-reset).
  returned: always
  type: str
  sample: gpu-reset
state:
  description: V(converged), V(progressing) if a retry may help, or V(failed).
  returned: always
  type: str
  sample: converged
pending:
  description: The reasons why the reset or the restoring waits, each with a C(reason) and a C(message).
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
  description: V(Refused) if a GPU is unknown or in use and none was reset, otherwise V(StepFailed).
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
    "gpus": {"type": "list", "elements": "str", "required": True},
    "ignore_containers": {"type": "bool", "default": False},
    **GROUP_OPTIONS,
}


def main() -> None:
    from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.ansible_module import create_module, exit_with
    from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.reset.run import reset_result

    module = create_module(OPTIONS)
    exit_with(module, reset_result(module.params, module.check_mode))


if __name__ == "__main__":
    main()
