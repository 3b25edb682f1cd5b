#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
---
module: _save_status
short_description: Save the result of the failed role bcd_converge (private)
version_added: 1.1.0
description:
  - Sets the fact and the statistics that Ansible drops from a failed task.
  - Only the collection's own roles and playbooks may use this action. It can change in any release.
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Save the result of the failed role bcd_converge
  bettercompute.bcd._save_status:
"""
