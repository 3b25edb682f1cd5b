# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
"a converge never reboots a host":
  tests/unit/app/run/test_whole_host.py::test_a_pass_leaves_a_required_reboot_to_the_operator
"It does not repartition a busy GPU or unload its driver":
  tests/unit/tenants/test_table.py::test_a_cell
