# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
"It changes nothing on the host":
  tests/sim/test_playbooks.py::test_plan_reports_the_fleet_and_changes_nothing
"already configured, without changing them":
  tests/sim/test_adopt.py::test_adopted_hosts_converge_without_a_live_change
"The first converge changes no live value and needs no reboot":
  tests/unit/app/run/test_gather.py::test_a_gpu_host_that_was_configured_by_hand
"A note names each setting that was left out, such as a secret":
  tests/unit/app/run/test_gather.py::test_sysctls_come_from_the_administrators_files
"Your own files stay":
  tests/unit/app/run/test_gather.py::test_adoption_leaves_the_administrators_files_unchanged
"A worker that someone else joined is never reset":
  tests/unit/app/run/test_gather.py::test_a_worker_that_someone_else_joined_is_never_reset
"`adopt` refuses to replace it":
  tests/sim/test_adopt.py::test_adopted_hosts_converge_without_a_live_change
