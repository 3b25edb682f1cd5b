#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

DOCUMENTATION = r"""
---
module: rollout_state
short_description: Clear a host's failed or planned rollout
version_added: 1.0.0
description:
  - The C(bettercompute.bcd.rollout) playbook marks the hosts that it will change, and keeps a record with which it
    resumes a killed run, remembers a failure and goes back. This module removes them.
  - M(bettercompute.bcd.host_info) returns the record as the fact C(rollout), and the mark as C(rollout_planned).
  - Requires root, and does not use the helper.
options:
  state:
    description:
      - V(absent) removes the record and the mark, so that a failure no longer stops rollouts in the host's pool. It
        does not uncordon the host; the next rollout verifies and uncordons it.
      - V(unplanned) removes only the mark, so that other runs and the agent no longer leave the change to a rollout.
    type: str
    choices: [absent, unplanned]
    required: true
extends_documentation_fragment:
  - bettercompute.bcd.everywhere
  - bettercompute.bcd.attributes
seealso:
  - module: bettercompute.bcd.host_info
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Clear a failed rollout after repairing the host by hand
  bettercompute.bcd.rollout_state:
    state: absent
  become: true

- name: Give up a planned change, after reverting the settings
  bettercompute.bcd.rollout_state:
    state: unplanned
  become: true
"""

RETURN = r"""
rollout:
  description:
    - The record, or empty if there is none. C(driver) is the driver from before the rollout.
    - In the C(phase) V(draining) nothing has changed yet, and the next rollout starts the host again. It finishes a
      host in V(applying) or V(rolling_back). V(failed) is out of service, and V(rolled_back) is in service again.
  returned: success
  type: dict
  sample:
    phase: applying
    drained: true
    reason: ""
    driver:
      version: 550.163.01
      flavour: open
"""

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.python_version import require_supported_python

require_supported_python()

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.module_options import GROUP_OPTIONS

OPTIONS = {"state": {"type": "str", "choices": ["absent", "unplanned"], "required": True}, **GROUP_OPTIONS}


def main() -> None:
    from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.ansible_module import create_module, exit_with
    from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.rollout_state import state_result

    module = create_module(OPTIONS)
    exit_with(module, state_result(module.params, module.check_mode))


if __name__ == "__main__":
    main()
