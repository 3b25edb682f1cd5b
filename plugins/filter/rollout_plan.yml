# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
DOCUMENTATION:
  name: rollout_plan
  short_description: Plan the waves of a rollout
  version_added: 1.0.0
  description:
    - Superseded by the playbook C(bettercompute.bcd.rollout), which does not use it. It keeps working.
    - Plans a canary and then doubling waves in each pool, from the variables that the playbook's first play sets.
  positional: variables
  options:
    _input:
      description: The hosts that may be changed.
      type: list
      required: true
      elements: str
    variables:
      description: The variables of all hosts, usually C(hostvars).
      type: dict
      required: true
    elsewhere:
      description: The results of a loop that probed the other members of the pools.
      type: list
      elements: dict
    lost:
      description: Hosts in the run that failed or became unreachable in an earlier play.
      type: list
      elements: str
      default: []
  author:
    - bettercompute (@bettercompute)

EXAMPLES: |
  - name: Show the waves
    ansible.builtin.debug:
      msg: "{{ (ansible_play_hosts_all | bettercompute.bcd.rollout_plan(hostvars)).waves }}"

RETURN:
  _value:
    description:
      - The plan, as from P(bettercompute.bcd.reboot_plan#filter). Its actions are V(change), V(release) and V(roll
        back),
        and C(problems) lists the prechecks that failed.
    type: dict
