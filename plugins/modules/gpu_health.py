#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

DOCUMENTATION = r"""
---
module: gpu_health
short_description: Find sick GPUs, and the action that each needs
version_added: 1.0.0
description:
  - Reads the Xid and SXid errors in the kernel log, and from nvidia-smi each GPU's ECC errors, row remapping, recovery
    action, slowdown and PCIe link width. Also finds GPUs that do not respond or have left the bus.
  - Each finding has a verdict, which is V(ignore), V(reset), V(reboot) or V(replace). A GPU is sick if it has a finding
    with another verdict than V(ignore). Override verdicts with the option C(health) of
    M(bettercompute.bcd.host_config).
  - Findings are saved on the host. From the first run on, passes repeat the check, as the agent always does. Saving
    findings does not count as a change.
  - Also reports the failed tests of M(bettercompute.bcd.gpu_verify), and repeats the CUDA test of a repaired GPU.
  - Cordons or uncordons the host if its configuration asks for that. A worker that may list Nodes also labels its
    cordoned Node C(bcd.bettercompute/health-cordon), by which the others count it.
  - Requires root or the helper.
options:
  clear:
    description:
      - The GPUs and NVSwitches whose findings to clear, each as an index, a UUID, a quoted PCI address, a PCI
        ID or V(all).
      - A finding returns with the next error in the kernel log, or when nvidia-smi reports a different value.
        A cleared reading with a verdict below V(replace) also returns if it outlasts a reboot.
      - Requires root.
    type: list
    elements: str
    default: []
  expected_gpus:
    description:
      - The number of NVIDIA GPUs that the host must have on its PCI bus, including those on vfio-pci. Fewer are the
        finding C(gpu-count).
      - The host remembers it for all later checks. V(0) ends that. Only root can lower it.
    type: int
  fail_on:
    description:
      - The mildest verdict that fails the task.
      - An installed driver that cannot compute ranks with V(reboot) on a host without a sick GPU.
    type: str
    choices: [reset, reboot, replace, never]
    default: never
extends_documentation_fragment:
  - bettercompute.bcd.everywhere
attributes:
  check_mode:
    description: Reports the findings without saving them, and the planned cordon.
    support: full
  diff_mode:
    description: The module returns no diff.
    support: none
seealso:
  - module: bettercompute.bcd.gpu_reset
  - module: bettercompute.bcd.host_config
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Fail if a GPU is sick
  bettercompute.bcd.gpu_health:
    fail_on: reset
  become: true

- name: Put a GPU back into service
  bettercompute.bcd.gpu_health:
    clear: ["0000:17:00.0"]
  become: true
"""

RETURN = r"""
healthy:
  description:
    - Whether every finding has the verdict V(ignore), and an installed driver can compute. It cannot if it is not
      loaded, does not match its library, or lacks its NVLink fabric. RV(unreadable) or RV(notes) then has the cause.
    - See RV(unreadable) for what could not be checked.
  returned: when the check ran
  type: bool
verdict:
  description: The worst verdict, or V(ignore) if there is no finding.
  returned: when the check ran
  type: str
  sample: reset
findings:
  description: The open findings, the worst first.
  returned: when the check ran
  type: list
  elements: dict
  contains:
    code:
      description: The kind of finding, as the verdict table names it.
      type: str
      sample: xid-79
    verdict:
      description: V(ignore), V(reset), V(reboot) or V(replace).
      type: str
    uuid:
      description: The GPU's UUID. Empty for an NVSwitch, an RDMA device, and a GPU whose UUID is unknown.
      type: str
    pci:
      description: The device's PCI address, or the name of an RDMA device without one.
      type: str
      sample: "00000000:17:00.0"
    message:
      description: The line from the kernel log, or a description of the reading.
      type: str
    count:
      description: The number of such lines in the kernel log, or 1.
      type: int
    source:
      description: V(kernel-log), V(nvidia-smi), V(rdma), V(test) or V(history).
      type: str
events:
  description:
    - The latest 100 errors that the kernel has logged since the last saved check, each with a C(code), C(pci) and
      C(message). Passes and the agent save checks too.
  returned: when the check ran
  type: list
  elements: dict
conditions:
  description:
    - The condition V(GpuUnhealthy) while a GPU is sick. Its reason is V(ResetRequired), V(RebootRequired) or
      V(ReplacementRequired). If only the driver or the fabric is at fault, it is V(CannotCompute).
  returned: when the check ran
  type: list
  elements: dict
unreadable:
  description: Why the kernel log or the GPUs could not be read, for example because the driver is not loaded.
  returned: when the check ran
  type: list
  elements: str
cleared:
  description: The number of findings that O(clear) removed.
  returned: when the check ran
  type: int
cordon_reasons:
  description: The types of the conditions that call for a cordon. Empty unless the host is configured to cordon itself.
  returned: when the check ran
  type: list
  elements: str
  sample: [GpuUnhealthy]
cordon_state:
  description:
    - V(cordoned) if a health check keeps work off the host, V(due) if it would in a real run, V(capped) if the pool's
      C(max_cordons) keeps the sick host in service, and otherwise V(none).
  returned: when the check ran
  type: str
  sample: capped
  version_added: 1.1.0
capped:
  description: Why the sick host stays in service, or an empty string.
  returned: when the check ran
  type: str
  version_added: 1.1.0
max_cordons:
  description: The host's setting of that name.
  returned: when the check ran
  type: str
  sample: 50%
  version_added: 1.1.0
steps:
  description: The steps of a cordon or uncordon. Each has an C(action), its C(disruption) level and a C(done) flag.
  returned: when the check ran
  type: list
  elements: dict
notes:
  description: Informational messages.
  returned: when the check ran
  type: list
  elements: str
error:
  description: Why the findings could not be saved or the host could not be cordoned or uncordoned. It fails the task.
  returned: when the check ran
  type: str
report:
  description: The result as lines of text.
  returned: when the check ran
  type: list
  elements: str
reason:
  description: V(Refused) for invalid options, otherwise V(StepFailed).
  returned: failure, unless it is due to O(fail_on)
  type: str
retryable:
  description: Whether a retry may succeed.
  returned: failure, unless it is due to O(fail_on)
  type: bool
"""

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.python_version import require_supported_python

require_supported_python()

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.module_options import GROUP_OPTIONS

OPTIONS = {
    "clear": {"type": "list", "elements": "str", "default": []},
    "expected_gpus": {"type": "int"},
    "fail_on": {"type": "str", "choices": ["reset", "reboot", "replace", "never"], "default": "never"},
    **GROUP_OPTIONS,
}
# False keeps a sick host in service, because its pool has too many cordons. The host remembers that until it is healthy
# or gets True. Without root, False only reports the findings, and True has no effect.
PRIVATE_OPTIONS = {"may_cordon": {"type": "bool"}}


def main() -> None:
    from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.ansible_module import create_module, exit_with
    from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.health.check import (
        failure_message,
        health_result,
    )

    module = create_module(OPTIONS, PRIVATE_OPTIONS)
    params = module.params
    may_cordon = params.get("may_cordon")
    result = health_result(module.check_mode, params["clear"], params["expected_gpus"], may_cordon=may_cordon)
    exit_with(module, result, failure_message(result, params["fail_on"]))


if __name__ == "__main__":
    main()
