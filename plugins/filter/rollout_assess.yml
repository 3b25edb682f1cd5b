# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
DOCUMENTATION:
  name: rollout_assess
  short_description: Decide what a rollout does with a host
  version_added: 1.0.0
  description:
    - Superseded by the playbook C(bettercompute.bcd.rollout), which does not use it. It keeps working.
    - Decides from a host's facts and plan whether it needs a change and a drain, and whether it may start.
  positional: plan, options
  options:
    _input:
      description: The registered result of M(bettercompute.bcd.host_info) with its option C(availability).
      type: dict
      required: true
    plan:
      description: The registered result of M(bettercompute.bcd.host_plan).
      type: dict
      required: true
    options:
      description: The result of P(bettercompute.bcd.rollout_options#lookup).
      type: dict
      required: true
  author:
    - bettercompute (@bettercompute)

EXAMPLES: |
  - name: Show whether the host must be drained
    ansible.builtin.debug:
      msg: "{{ (info | bettercompute.bcd.rollout_assess(plan, options)).disturbs }}"

RETURN:
  _value:
    description: The assessment.
    type: dict
    contains:
      state:
        description: The host's state, for P(bettercompute.bcd.rollout_plan#filter).
        type: dict
      problem:
        description: The precheck that failed, if any.
        type: str
      reason:
        description: Why the host is not changed now, or an empty string.
        type: str
      outcome:
        description: The host's outcome in that case, V(left out), V(refused) or V(failed).
        type: str
      disturbs:
        description: Whether the change needs a drain.
        type: bool
      checks_source:
        description: Whether a package source must offer the current driver.
        type: bool
      may_release:
        description: Whether the host may return to service unverified if it cannot be drained.
        type: bool
      only:
        description: The units to apply, or null for the whole section.
        type: list
      kept:
        description: The units that the section lacks and that stay.
        type: list
      summary:
        description: The first steps of the change.
        type: str
