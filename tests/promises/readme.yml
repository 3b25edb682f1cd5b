# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
"It leaves busy GPUs alone":
  tests/unit/tenants/test_table.py::test_a_cell
"a converge never reboots a host":
  tests/sim/test_manual.py::test_a_first_host_waits_reboots_and_takes_an_override
