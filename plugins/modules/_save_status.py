#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
---
module: _save_status
short_description: Save a status as facts or statistics (private)
version_added: 1.1.0
description:
  - AWX keeps the statistic C(bcd_node_statuses) as an artifact of the job.
  - Only the collection's own roles and playbooks may use this action. It can change in any release.
options:
  of:
    description:
      - V(role) sets the fact and the statistics that Ansible drops from the failed role C(bcd_converge).
      - V(launch) checks a launch, and adds a NodeStatus without a result for each of its hosts to that statistic.
      - V(node) adds the host's NodeStatus to it.
    type: str
    choices: [role, launch, node]
    required: true
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Save a status as facts or statistics
  bettercompute.bcd._save_status:
    of: node
"""
