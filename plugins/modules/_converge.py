#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
---
module: _converge
short_description: Run the role bcd_converge (private)
version_added: 1.1.0
description:
  - Reads the role's variables, discovers labels, converges the host and joins its cluster.
  - Only the collection's own roles and playbooks may use this action. It can change in any release.
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Run the role bcd_converge
  bettercompute.bcd._converge:
  register: bcd_converge_status
"""
