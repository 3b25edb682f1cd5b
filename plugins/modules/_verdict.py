#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
---
module: _verdict
short_description: Fail a host whose plan or status failed (private)
version_added: 1.2.0
description:
  - Judges the results that the playbook C(plan) or C(status) registered, and prints a status.
  - Only the collection's own roles and playbooks may use this action. It can change in any release.
options:
  source:
    description: The playbook.
    type: str
    choices: [plan, status]
    required: true
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Fail a host whose plan or status failed
  bettercompute.bcd._verdict:
    source: plan
"""
