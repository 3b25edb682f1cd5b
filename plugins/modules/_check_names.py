#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
---
module: _check_names
short_description: Check the names of the variables (private)
version_added: 1.2.0
description:
  - Warns of misspelt variables. Outside check mode, it fails if an unknown variable asks for a dry run.
  - In a role, it also fails for a dry-run variable of the maintenance playbooks.
  - Only the collection's own roles and playbooks may use this action. It can change in any release.
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Check the names of the variables
  bettercompute.bcd._check_names:
"""
