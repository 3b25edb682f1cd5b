# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
# Tests the role on a simulated GPU host. BCD_CLONE is the absolute path of a clone of bettercompute.bcd.
---
prerun: false
ansible:
  env:
    ANSIBLE_CONNECTION_PLUGINS: ${BCD_CLONE}/tests/sim/connection_plugins
    ANSIBLE_PIPELINING: "true"
scenario:
  test_sequence: [destroy, create, converge, idempotence, verify, destroy]
verifier:
  name: testinfra
