#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
---
module: _plan
short_description: Plan a host's units and holds (private)
version_added: 1.3.0
description:
  - Gathers the host's facts and plans its units and holds, in one request unless its units depend on its labels.
  - Only the collection's own roles and playbooks may use this action. It can change in any release.
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Plan a host's units and holds
  bettercompute.bcd._plan:
"""
