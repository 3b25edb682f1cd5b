#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
---
module: _devices
short_description: Run the role bcd_devices (private)
version_added: 1.1.0
description:
  - Reads the role's variables, holds the host's devices and delivers the events.
  - Only the collection's own roles and playbooks may use this action. It can change in any release.
options:
  plan:
    description: Whether to return the result without judging it. Use it with C(check_mode).
    type: bool
    default: false
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Run the role bcd_devices
  bettercompute.bcd._devices:
  register: bcd_devices_status
"""
