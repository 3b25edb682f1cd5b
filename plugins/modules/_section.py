#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
---
module: _section
short_description: Converge or plan the section in the role's variables (private)
version_added: 1.1.0
description:
  - Runs M(bettercompute.bcd.host_section). Each option that the task lacks comes from its C(bcd_converge_) variable.
  - Only the collection's own roles and playbooks may use this action. It can change in any release.
options:
  plan:
    description: Whether to run M(bettercompute.bcd.host_plan) instead.
    type: bool
    default: false
  without:
    description: The options whose variables are not read.
    type: list
    elements: str
    default: []
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Converge or plan the section in the role's variables
  bettercompute.bcd._section:
    plan: true
"""
