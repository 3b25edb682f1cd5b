# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
DOCUMENTATION:
  name: rollout_report
  short_description: Describe the progress or the result of a rollout
  version_added: 1.0.0
  description:
    - Superseded by the playbook C(bettercompute.bcd.rollout), which does not use it. It keeps working.
    - Combines the outcomes of the hosts into statistics and messages.
  positional: variables
  options:
    _input:
      description: The plan from P(bettercompute.bcd.rollout_plan#filter).
      type: dict
      required: true
    variables:
      description: The variables of all hosts, usually C(hostvars).
      type: dict
      required: true
    planned:
      description: Whether this was a dry run, in which no wave was started.
      type: bool
      default: false
    batch:
      description: The hosts of a wave that is about to start, for a report of the progress.
      type: list
      elements: str
  author:
    - bettercompute (@bettercompute)

EXAMPLES: |
  - name: Show the result
    ansible.builtin.debug:
      msg: "{{ (plan | bettercompute.bcd.rollout_report(hostvars)).lines }}"

RETURN:
  _value:
    description: The report. With O(batch), it has only C(lines).
    type: dict
    contains:
      lines:
        description: The report as human-readable lines.
        type: list
      stats:
        description: The run's statistics.
        type: dict
      failed:
        description: The message of each failed host.
        type: dict
