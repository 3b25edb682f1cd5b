#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

from __future__ import annotations

DOCUMENTATION = r"""
---
module: _show
short_description: Print a message as plain lines (private)
version_added: 1.3.0
description:
  - With Ansible's default callback, prints plain lines. Any other callback gets a result like that of C(debug).
  - Only the collection's own roles and playbooks may use this action. It can change in any release.
options:
  msg:
    description: A text, a list of lines or a mapping.
    type: raw
  host:
    description: The host that the message is about.
    type: str
  error:
    description:
      - Unless it is empty, the host fails with this error, which an earlier task has printed.
      - The default callback repeats it only with C(-v).
    type: str
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Show the findings
  bettercompute.bcd._show:
    msg: "{{ bcd_doctor.report }}"
    host: "{{ inventory_hostname }}"
"""
