#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

DOCUMENTATION = r"""
---
module: host_doctor
short_description: Diagnose problems on a host
version_added: 0.1.0
description:
  - Checks a host for current and potential problems, and returns each finding with advice on how to fix it.
  - The checks cover C(/etc/bcd/config.toml), privileges and signing, the helper and the agent, state files, GPUs and
    their driver, RDMA, CDI specs, holds, cluster membership, disk space, the clock and pending reboots.
  - Changes nothing. Without root or the helper, one finding lists the checks that were skipped.
options:
  capture:
    description:
      - Also return RV(capture). Requires root.
    type: bool
    default: false
  expected_rdma_ports:
    description:
      - The least number of active RDMA ports. With fewer, the check V(rdma) fails.
      - Without it, a port that is down counts as unused. Ports that manage NVLink switches never count.
    type: int
    version_added: 1.1.0
  expected_rdma_rate:
    description:
      - The least rate of those ports, in Gb/s. Without O(expected_rdma_ports), every active port must have it.
    type: int
    version_added: 1.1.0
  fail_on:
    description:
      - The lowest level of finding that fails the task. V(never) succeeds regardless of the findings. All findings are
        returned in any case.
    type: str
    choices: [failure, warning, never]
    default: failure
extends_documentation_fragment:
  - bettercompute.bcd.everywhere
  - bettercompute.bcd.attributes.read_only
author:
  - bettercompute (@bettercompute)
seealso:
  - module: bettercompute.bcd.host_status
"""

EXAMPLES = r"""
- name: Fail if a check finds a failure
  bettercompute.bcd.host_doctor:

- name: Collect the findings without failing
  bettercompute.bcd.host_doctor:
    fail_on: never
  register: doctor

- name: Show the report
  ansible.builtin.debug:
    msg: "{{ doctor.report }}"
"""

RETURN = r"""
capture:
  description:
    - Everything that the doctor, the health check and a plan of the last accepted input read on the host, without
      secrets. Save it as a file for C(bcd capture --replay).
  returned: with O(capture=true)
  type: str
state:
  description: The most severe level among the findings, V(ok), V(warning) or V(failure).
  returned: always
  type: str
  sample: warning
findings:
  description:
    - The findings, sorted by descending severity, then by check and message. Checks that do not apply to the host are
      omitted.
  returned: always
  type: list
  elements: dict
  contains:
    check:
      description:
        - The name of the check.
        - The privilege and trust checks are V(config), V(signed-intent), V(node-binding), V(cryptography), V(helper),
          V(agent), V(program), V(gpu-binding) and V(allowed-clusters).
        - The host and state checks are V(records), V(debts), V(reboot), V(rollout), V(root-directories), V(secrets),
          V(disk), V(lock), V(clock), V(boot-services), V(kubelet), V(kubelet-certificate) and V(swap).
        - The GPU checks are V(iommu), V(gpus), V(gpu-health), V(secure-boot), V(dcgm), V(vendor-cdi),
          V(gpu-operator), V(holds), V(device-plugin), V(releases) and V(events).
        - The checks of training hosts are V(rdma), V(memlock), V(acs) and V(imex).
        - The checks of system updates are V(driver-branch), V(driver-upgrades), V(driver-locks), V(kernel-updates),
          V(next-kernel) and V(old-kernels).
        - V(gpu-requests) finds the containers and device plugins that get no GPU, as when only CDI is allowed.
        - V(daemon-reload) finds the containers that lose their GPUs when systemd reloads.
        - V(runtimes) finds a drop-in of bcd that overrides your settings of containerd or CRI-O.
        - V(boot-order) finds an ordering cycle of systemd that includes a service of bcd.
        - V(python) finds an interpreter for which bcd caches no program.
        - V(account) lists the checks that the current account could not run.
      type: str
      sample: iommu
    level:
      description: V(ok), V(warning) or V(failure).
      type: str
      sample: warning
    message:
      description: The finding and, for a problem, how to fix it.
      type: str
      sample: >-
        The IOMMU is enabled but vfio-pci is not loaded, so devices cannot be passed through. Load vfio-pci with the
        kernel-modules unit.
report:
  description: The findings as human-readable lines of up to 100 columns.
  returned: always
  type: list
  elements: str
"""

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.python_version import require_supported_python

require_supported_python()

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.module_options import GROUP_OPTIONS

OPTIONS = {
    "capture": {"type": "bool", "default": False},
    "expected_rdma_ports": {"type": "int"},
    "expected_rdma_rate": {"type": "int"},
    "fail_on": {"type": "str", "choices": ["failure", "warning", "never"], "default": "failure"},
    **GROUP_OPTIONS,
}


def main() -> None:
    from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.ansible_module import create_module, exit_with
    from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.doctor_task import task_result

    module = create_module(OPTIONS)
    exit_with(module, task_result(module.params))


if __name__ == "__main__":
    main()
