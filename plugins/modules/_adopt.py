#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
---
module: _adopt
short_description: Gather a host's settings, or write those of all hosts (private)
version_added: 2.0.0
description:
  - Without O(path), it runs M(bettercompute.bcd._gather).
  - In the inventory, hosts with the same units form a group, such as C(bcd_adopted_1).
  - Only the collection's own roles and playbooks may use this action. It can change in any release.
options:
  path:
    description: The inventory to write from each host's C(bcd_gathered). Use it with C(run_once).
    type: str
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Gather a host's settings, or write those of all hosts
  bettercompute.bcd._adopt:
  register: bcd_gathered
"""
