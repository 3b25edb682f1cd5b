#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

DOCUMENTATION = r"""
---
module: rollout_state
short_description: Record a host's progress in a rollout, or roll it back
version_added: 1.0.0
description:
  - Keeps the state file with which the C(bettercompute.bcd.rollout) playbook resumes a killed run, remembers a failure
    and goes back. Run it yourself only to clear a failure, with O(state=absent), or to give up a planned change, with
    O(state=unplanned).
  - M(bettercompute.bcd.host_info) returns the record as the fact C(rollout), and the mark as C(rollout_planned).
  - Requires root, and does not use the helper.
options:
  state:
    description:
      - V(draining) and V(applying) begin a rollout. They save the loaded driver and the accepted section, unless an
        unfinished rollout has already saved them.
      - V(postponed) records that the host is back in service without its change.
      - V(rolling_back) also makes the saved section the accepted one again and applies it. If the driver was changed,
        it is pinned to the saved version and flavour until V(rolled_back) restores its settings, locks and pin.
      - V(failed) and V(rolled_back) stop later rollouts in the host's pool. V(done) ends the rollout.
      - V(absent) removes the record. It does not uncordon the host; the next rollout verifies and uncordons it.
      - V(planned) marks the host, so that other runs and the agent leave the changes of O(units) to the rollout.
        V(unplanned) removes only the mark. V(done) and V(absent) remove it too. V(planned) and V(unplanned) were added
        in version 1.1.0.
    type: str
    choices: [draining, applying, postponed, failed, rolling_back, rolled_back, done, absent, planned, unplanned]
    required: true
  units:
    description:
      - Required with O(state=planned). The settings that the rollout will give to each unit that it changes, or null
        for a removal. They replace those of an earlier mark.
      - With O(state=unplanned), the units that stay marked, as on a host that a rollout skipped. If
        this is set, so do the units whose accepted settings still wait and differ from the rollout's.
    type: dict
    version_added: 1.1.0
  run:
    description: With O(state=planned), the ID of the run. A host that is already marked keeps the earlier one.
    type: str
    version_added: 1.1.0
  variables:
    description: With O(state=planned), each C(NAME=VALUE) that the host's status adds to the command of the rollout.
    type: list
    elements: str
    version_added: 1.3.0
  condition:
    description: With O(state=done), the host's condition. A run that resumes the rollout checks that it is no worse.
    type: dict
    version_added: 1.1.0
    suboptions:
      known:
        description: The names of its symptoms.
        type: list
        elements: str
        required: true
      ready:
        description: The names of its Node, Slurm node and GPUs that are ready.
        type: list
        elements: str
        required: true
      baseline:
        description: Its devices, its schedulers' GPUs and its GPU clients, as the rollout has read them.
        type: dict
        version_added: 1.2.0
  drained:
    description: With O(state=applying), whether the host is out of service.
    type: bool
    default: false
  ignore_processes:
    description:
      - With O(state=applying) on a drained host, or O(state=rolling_back), whether the driver's packages may be
        replaced under pods and processes that use the GPUs, until the next state is recorded. Until then,
        no other change waits for an idle container either.
    type: bool
    default: false
    version_added: 1.1.0
  ignore_slurm:
    description:
      - In the same states, whether units disregard the jobs of a Slurm node that C(slurm_gres) does not manage.
    type: bool
    default: false
    version_added: 1.1.0
  reason:
    description:
      - Why the rollout failed. By default the recorded reason stays.
      - With O(state=planned), a short description of the change.
    type: str
  check_source:
    description:
      - Whether to fail, before anything is recorded, if no package source offers the saved driver. Refreshes the
        package index, except in check mode.
    type: bool
    default: false
  new_driver:
    description:
      - The driver version that the rollout installs, or an empty string if that is not known yet. With it,
        O(check_source) also accepts the newest version of the saved driver's branch, unless that is this one.
    type: str
    version_added: 1.4.0
  remove_units:
    description:
      - With O(state=rolling_back), whether to remove the units that the rollout added. By default they stay on the
        host, and bcd no longer manages them. A rollback that changes the driver always removes an added
        C(gpu-sharing), and turns an added C(mig-layout) off unless the host had MIG devices.
    type: bool
    default: false
  max_disruption:
    description: The most disruptive kind of step that O(state=rolling_back) may run.
    type: str
    choices: [none, service, gpu]
    default: gpu
  signed_spec:
    description:
      - The spec to go back to, on a host that requires signatures. O(state=rolling_back) applies it in place of the
        saved section. V(draining) and V(applying) only verify it.
    type: dict
extends_documentation_fragment:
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
rollback_note:
  description: How the driver that a rollback installs differs from the saved one.
  returned: if the saved driver's packager no longer offers it
  type: str
  version_added: 1.4.0
units:
  description: The result of each unit, as in M(bettercompute.bcd.host_section). A failed unit does not fail the task.
  returned: success, with O(state=rolling_back)
  type: list
  elements: dict
"""

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.python_version import require_supported_python

require_supported_python()

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.module_options import GROUP_OPTIONS

OPTIONS = {
    "state": {
        "type": "str",
        "choices": "draining applying postponed failed rolling_back rolled_back done absent planned unplanned".split(),
        "required": True,
    },
    "units": {"type": "dict"},
    "run": {"type": "str"},
    "variables": {"type": "list", "elements": "str"},
    "condition": {
        "type": "dict",
        "options": {
            **{name: {"type": "list", "elements": "str", "required": True} for name in ("known", "ready")},
            "baseline": {"type": "dict"},
        },
    },
    "drained": {"type": "bool", "default": False},
    "ignore_processes": {"type": "bool", "default": False},
    "ignore_slurm": {"type": "bool", "default": False},
    "reason": {"type": "str"},
    "check_source": {"type": "bool", "default": False},
    "new_driver": {"type": "str"},
    "remove_units": {"type": "bool", "default": False},
    **GROUP_OPTIONS,
}


def main() -> None:
    from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.ansible_module import create_module, exit_with
    from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.rollout_state import state_result

    module = create_module(OPTIONS)
    exit_with(module, state_result(module.params, module.check_mode))


if __name__ == "__main__":
    main()
