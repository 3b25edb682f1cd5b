# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
DOCUMENTATION:
  name: rollout_obstacle
  short_description: Check that nothing uses a drained host
  version_added: 1.0.0
  description:
    - Superseded by the playbook C(bettercompute.bcd.rollout), which does not use it. It keeps working.
    - Finds the holds, virtual machines, Slurm jobs, GPU pods and GPU processes that remain after a drain.
  positional: options
  options:
    _input:
      description: The registered result of M(bettercompute.bcd.host_info) with its option C(availability).
      type: dict
      required: true
    options:
      description: The result of P(bettercompute.bcd.rollout_options#lookup).
      type: dict
      required: true
    reboots:
      description: Whether to also check that the next kernel has an NVIDIA module.
      type: bool
      default: false
    before:
      description:
        - The same result from the start of the run. On a host that an earlier rollout left half changed, a failure of
          C(nvidia-smi) is no obstacle, and the processes that have a GPU open count instead.
      type: dict
      version_added: 1.1.0
    plan:
      description: The result of M(bettercompute.bcd.host_plan), to also find who keeps its units waiting.
      type: dict
      version_added: 1.1.0
  author:
    - bettercompute (@bettercompute)

EXAMPLES: |
  - name: Show why the host must wait
    ansible.builtin.debug:
      msg: "{{ info | bettercompute.bcd.rollout_obstacle(options) }}"

RETURN:
  _value:
    description: Why the host must not be disrupted, or an empty string.
    type: str
