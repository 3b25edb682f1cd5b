# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
DOCUMENTATION:
  name: reboot_stays_up
  short_description: Check whether a host must be skipped just before its reboot
  version_added: 0.1.0
  description:
    - Superseded by the playbook C(bettercompute.bcd.reboot), which does not use it. It keeps working.
    - Repeats the checks of P(bettercompute.bcd.reboot_plan#filter) just before a host is cordoned and rebooted, because
      the plan may be hours old.
  options:
    _input:
      description:
        - The registered result of M(bettercompute.bcd.host_info) with
          O(bettercompute.bcd.host_info#module:availability=true).
      type: dict
      required: true
    again:
      description: Whether to reboot a host again if its last reboot had no effect.
      type: bool
      default: false
    with_holds:
      description: Whether to reboot a host while allocations hold its devices.
      type: bool
      default: false
    cordon:
      description:
        - Whether Kubernetes workers are cordoned or drained. If so, a worker whose Node cannot be queried is not
          rebooted.
      type: bool
      default: true
    without_driver:
      description: Whether to reboot a host whose next kernel has no NVIDIA module.
      type: bool
      default: false
      version_added: 1.0.0
    slurm:
      description: Whether Slurm nodes are drained. If so, a host whose Slurm node cannot be queried is not rebooted.
      type: bool
      default: true
      version_added: 1.0.0
  author:
    - bettercompute (@bettercompute)

EXAMPLES: |
  - name: Show why the host is skipped
    ansible.builtin.debug:
      msg: "{{ (info | bettercompute.bcd.reboot_stays_up(with_holds=true)).reason }}"

RETURN:
  _value:
    description: The decision.
    type: dict
    contains:
      reason:
        description: The reason for skipping the host, or an empty string if it can be rebooted.
        type: str
      state:
        description:
          - V(left out), V(failed) if the host stops its pool's rollout, or V(refused) if it fails without stopping it.
        type: str
      away:
        description: Whether the host counts as unavailable.
        type: bool
      ours:
        description: Whether an earlier run cordoned the Node, which must now be uncordoned.
        type: bool
