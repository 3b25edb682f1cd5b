# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
"Input past these limits is refused":
  tests/unit/app/run/test_input_limits.py::test_section_limits_are_enforced
"A damaged state file, or one from a newer release, is not overwritten":
  tests/unit/app/run/test_damaged_state.py::test_a_damaged_file_is_reported
"Whatever needs the file fails and names it":
  tests/unit/engine/test_reconcile.py::test_a_damaged_state_file_is_named
"A pass continues without damaged counters or events":
  tests/unit/app/run/test_journal.py::test_damaged_events_block_neither_a_release_nor_delivery
"A hold's record is rebuilt from its CDI spec":
  tests/unit/holds/test_unit.py::test_a_damaged_file_is_recreated
"every GPU counts as held until no pod can have one":
  tests/unit/holds/test_unit_kubernetes.py::test_a_damaged_file_is_kept_and_every_gpu_claimed
"stay until you name them in `bcd_converge_known`":
  tests/unit/app/run/test_section.py::test_known_supplements_a_lost_record
"Holds are rebuilt from their CDI specs":
  tests/unit/holds/test_unit.py::test_a_lost_file_is_recreated
"with a message that names the limit":
  tests/unit/project/test_limits_page.py::test_each_figure_matches_its_constant
"or one from a newer release":
  tests/unit/app/run/test_damaged_state.py::test_a_file_of_a_newer_release_is_reported
