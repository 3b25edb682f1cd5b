#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
---
module: _report
short_description: Judge a host's plan or status, or write the report of all hosts (private)
version_added: 2.0.0
description:
  - Reads the results that the playbook C(plan) or C(status) registered.
  - Only the collection's own roles and playbooks may use this action. It can change in any release.
options:
  step:
    description: V(judge) fails a host, or prints its status. V(write) builds the report; use it with C(run_once).
    type: str
    choices: [judge, write]
    required: true
  source:
    description: The playbook.
    type: str
    choices: [plan, status]
    required: true
  path:
    description: The directory for the report. If empty, no files are written.
    type: str
    default: ""
  keep:
    description: The number of runs to keep in the history, including this one.
    type: int
    default: 30
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Judge a host's plan or status, or write the report of all hosts
  bettercompute.bcd._report:
    step: judge
    source: plan
"""
