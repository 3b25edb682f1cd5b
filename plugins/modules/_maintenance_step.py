# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The documentation of the private action _maintenance_step."""

from __future__ import annotations

DOCUMENTATION = r"""
---
module: _maintenance_step
short_description: Run one step of a maintenance playbook (private)
version_added: 1.1.0
description:
  - Only the collection's own playbooks may use this action. It can change in any release.
options:
  step:
    description: The step.
    type: str
    choices: [assess, others, probe, plan, lease, mark, maintain, recheck, summarize, unmark, close]
    required: true
  host:
    description: The host to which the task is delegated.
    type: str
  named:
    description: With O(step=others), the hosts of C(bcd_hosts) before any limit.
    type: list
    elements: str
  others:
    description: With O(step=plan), the hosts outside the run that were probed.
    type: list
    elements: str
  lines:
    description: With O(step=close), the summary to print.
    type: list
    elements: str
  error:
    description: With O(step=maintain), the C(message) of the last task file that failed, and its C(call).
    type: dict
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Assess the hosts
  bettercompute.bcd._maintenance_step:
    step: assess
"""
