# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
"one file that loads nothing from the network":
  tests/unit/report/test_page.py::test_the_page_loads_no_external_resource
"writes `bcd.prom` there, except in check mode":
  tests/unit/app/metrics/test_export.py::test_nothing_is_written_in_check_mode_or_without_the_setting
"If the file cannot be written, the pass only warns":
  tests/unit/app/metrics/test_export.py::test_a_directory_that_cannot_be_used_is_only_a_warning
"A part that you omit is left alone":
  tests/unit/app/cli/test_cli.py::test_an_omitted_section_is_left_alone
"Invalid arguments or spec; nothing was done":
  tests/unit/app/cli/test_cli.py::test_an_invalid_spec_exits_with_64
"Tasks that only read cache nothing":
  tests/sim/test_program_cache.py::test_only_a_run_that_may_change_the_host_caches_the_program
