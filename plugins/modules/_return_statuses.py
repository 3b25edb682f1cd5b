#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
---
module: _return_statuses
short_description: Return the NodeStatuses of a launch as statistics (private)
version_added: 1.3.0
description:
  - Adds the host's NodeStatus to the statistic C(bcd_node_statuses), which AWX keeps as an artifact of the job.
  - Only the collection's own roles and playbooks may use this action. It can change in any release.
options:
  first:
    description: Check the launch, and add a status without a result for each of its hosts.
    type: bool
    default: false
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Return the host's status
  bettercompute.bcd._return_statuses:
"""
