# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
"and fails no pass":
  tests/unit/app/health/test_check.py::test_the_agent_checks_a_host_that_has_only_the_configuration
"Its existing holds stay, and can be released":
  tests/unit/app/health/test_check.py::test_a_sick_gpu_keeps_its_hold_and_gets_no_new_one
"earlier findings stay":
  tests/unit/app/health/test_check.py::test_a_gpu_that_cannot_be_read_keeps_its_findings_and_gets_no_new_ones
"stops new holds, but no release or pass":
  tests/unit/app/health/test_check.py::test_a_damaged_file_stops_new_holds_but_no_release_or_pass
"A finding returns with the next such error":
  tests/unit/app/health/test_check.py::test_a_cleared_finding_returns_only_with_new_evidence
"which is off by default":
  tests/unit/app/health/test_quarantine.py::test_it_is_off_by_default
"No pod is evicted":
  tests/unit/app/health/test_quarantine.py::test_a_cordon_evicts_no_pod
"no job is ended":
  tests/real/slurm/test_slurm_node.py::test_a_sick_host_lifts_only_its_own_drain
"the cordon stays":
  tests/unit/app/health/test_quarantine.py::test_the_cordon_stays_while_the_health_is_unknown
"A sick host therefore stays in service if":
  tests/unit/app/health/test_cap.py::test_the_cap_is_a_setting
"its sick GPUs still get no new holds":
  tests/unit/app/health/test_cap.py::test_a_capped_host_says_so_and_takes_the_next_free_place
"A device that is held or in use is not tested":
  tests/unit/app/diagnostics/test_verify.py::test_a_gpu_in_use_is_not_tested_and_not_stressed
"Verification changes no configuration":
  tests/unit/app/diagnostics/test_verify.py::test_healthy_gpus_pass_and_nothing_changes
"so it is refused, and the host fails, while any of them is in use":
  tests/unit/app/diagnostics/test_verify.py::test_a_gpu_in_use_is_not_tested_and_not_stressed
"which makes every GPU of the host sick":
  tests/unit/app/health/test_check.py::test_a_fatal_switch_error_keeps_holds_off_every_gpu
"Other cordons do not count":
  tests/unit/app/health/test_cap.py::test_other_cordons_do_not_keep_the_only_sick_host_in_service
"A sick GPU gets no new":
  tests/unit/app/health/test_check.py::test_a_sick_gpu_keeps_its_hold_and_gets_no_new_one
"The first check that finds the host healthy":
  tests/unit/app/health/test_quarantine.py::test_the_agent_cordons_and_uncordons_without_a_controller
"takes the host's lock: other passes wait for it, and fail after 120 seconds":
  tests/unit/app/diagnostics/test_verify.py::test_a_pass_waits_for_a_verification_and_fails_after_120_seconds
