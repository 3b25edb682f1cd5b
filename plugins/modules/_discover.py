#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
---
module: _discover
short_description: Gather a host's facts for a plan (private)
version_added: 1.2.0
description:
  - Runs M(bettercompute.bcd.host_info), with labels if the host's units depend on them.
  - Only the collection's own roles and playbooks may use this action. It can change in any release.
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Gather a host's facts for a plan
  bettercompute.bcd._discover:
"""
