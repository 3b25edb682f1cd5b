# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Tests bcd on a spare host with a real GPU: see "Testing on a real GPU" in CONTRIBUTING.md.
#
# The tests run the playbooks themselves. So no command of molecule reaches the host without its owner's confirmation,
# and a failed playbook still gets its row in the results.
---
scenario:
  name: hardware
  test_sequence:
    - verify
verifier:
  options:
    capture: "no"
    exitfirst: true
    tb: short
