# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
scenario:
  name: bcd_helper
  test_sequence:
    - converge
    - idempotence
    - verify
    - side_effect
    - verify removed
