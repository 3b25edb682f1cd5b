# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
DOCUMENTATION:
  name: reboot_turns
  short_description: Decide the action for each host in a reboot wave
  version_added: 0.1.0
  description:
    - Superseded by the playbook C(bettercompute.bcd.reboot), which does not use it. It keeps working.
    - Recalculates each pool's disruption budget from the C(bcd_reboot_outcome) variables of the earlier waves.
    - After a host fails, no more hosts in its pool are rebooted.
  positional: variables, batch
  options:
    _input:
      description: The plan from P(bettercompute.bcd.reboot_plan#filter).
      type: dict
      required: true
    variables:
      description: The variables of all hosts, usually C(hostvars).
      type: dict
      required: true
    batch:
      description: The hosts in the wave.
      type: list
      elements: str
      required: true
  author:
    - bettercompute (@bettercompute)

EXAMPLES: |
  - name: Decide the actions for this wave
    ansible.builtin.set_fact:
      turns: "{{ plan | bettercompute.bcd.reboot_turns(hostvars, ansible_play_batch) }}"
    run_once: true

RETURN:
  _value:
    description:
      - For each host, the action in C(turn), which is V(reboot), V(prove), V(release) or empty, and the C(reason) if
        the
        host is skipped.
    type: dict
