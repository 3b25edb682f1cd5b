# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
# The action reads the role's variables itself, and skips a host whose holds are not managed.
- name: Hold the host's devices
  bettercompute.bcd._devices:
  register: bcd_devices_status
