# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
"A unit that waits or fails does not stop the others":
  tests/sim/test_role_converge.py::test_one_report_names_rejected_and_waiting_units_while_the_others_converge
"Only one pass at a time can change a host":
  tests/unit/engine/test_lock.py::test_the_second_pass_waits_and_then_names_the_first
"Steps above the limit wait as `HeldBack`":
  tests/sim/test_role_converge.py::test_steps_above_max_disruption_are_deferred_and_reported
"The agent obeys the lowest limit":
  tests/unit/app/run/test_guard.py::test_remembered_limit_survives
"other runs apply no new settings to the units that it will change":
  tests/unit/app/passes/test_rollout_gate.py::test_other_settings_are_held_back_and_other_units_converge
"It removes no unit":
  tests/unit/roles/test_role_options.py::test_tags_narrow_only
"leaves holds alone":
  tests/sim/test_role_variables.py::test_a_unit_tag_applies_that_unit_and_no_holds
"`{}` as the units removes every unit":
  tests/unit/app/run/test_section.py::test_an_empty_section_removes_all_units_in_reverse_order
"`[]` as the assignments releases every hold":
  tests/unit/app/run/test_holds.py::test_a_hold_is_bound_and_released
"a section that is refused or outdated removes no unit":
  tests/unit/app/run/test_guard.py::test_refused_section_removes_nothing_and_is_not_remembered
"such a list of assignments releases no hold":
  tests/unit/app/run/test_guard.py::test_older_assignments_that_would_release_are_refused
"The valid units are applied, and no unit is removed":
  tests/unit/app/run/test_guard.py::test_valid_units_of_a_refused_section_are_applied_and_kept
"the agent keeps the earlier section":
  tests/unit/app/run/test_guard.py::test_refused_section_removes_nothing_and_is_not_remembered
"The host fails before the role changes it":
  tests/sim/test_role_variables.py::test_converge_fails_the_hosts_with_invalid_variables
"neither counts as an empty section or list":
  tests/unit/roles/test_role_options.py::test_an_empty_variable_is_refused
"a hold on the same device is not released":
  tests/unit/app/run/test_guard.py::test_malformed_assignment_keeps_the_hold_whose_device_it_names
"the next pass finishes the work":
  tests/unit/app/run/test_whole_host.py::test_the_next_pass_converges_after_a_kill_at_any_change
"It refuses a lower one that would":
  tests/unit/app/run/test_guard.py::test_older_section_that_would_remove_or_repartition_is_refused
"The override never applies to a signed spec":
  tests/unit/app/run/test_guard.py::test_allow_older_generation_does_not_apply_to_signed_specs
"It removes only the arguments that it added":
  tests/unit/units/kernel_arguments/test_kernel_arguments.py::test_the_administrators_argument_is_kept_and_takes_its_place_in_the_order
"are always refused":
  tests/unit/app/run/test_shared_settings.py::test_root_cannot_allow_a_key_that_runs_a_program
"Hardening keys cannot be weakened":
  tests/unit/units/sysctl/test_sysctl_plan.py::test_a_one_way_key_accepts_only_hardened_values_in_every_spelling
"role keeps shared settings":
  tests/unit/app/run/test_shared_settings.py::test_the_role_and_a_task_do_not_undo_each_other
"A unit refuses a selector that matches no GPU":
  tests/unit/nvidia/test_selectors.py::test_a_selector_that_matches_nothing_is_refused
"the unit waits instead of configuring the next GPU":
  tests/unit/nvidia/test_selectors.py::test_a_setting_does_not_move_to_the_next_gpu_after_one_was_lost
"It also waits while another program":
  tests/unit/nvidia/test_selectors.py::test_an_index_waits_while_libvirt_has_an_earlier_gpu
"An assignment keeps the GPU that it first matched":
  tests/unit/nvidia/test_selectors.py::test_a_guest_and_a_hold_keep_the_gpus_of_their_indexes
"or a GPU that is passed through":
  tests/unit/app/run/test_guard.py::test_older_assignments_do_not_free_a_passed_through_gpu
"change `vfio`, `nvidia-driver`, `mig-layout` or `gpu-sharing`":
  tests/unit/app/run/test_guard.py::test_older_section_adds_no_shipped_unit_that_can_take_a_gpu
"as the units or the assignments":
  tests/unit/roles/test_role_options.py::test_null_assignments_are_refused_unless_a_spec_is_signed
"or outdated removes no unit":
  tests/unit/app/run/test_guard.py::test_older_section_that_would_remove_or_repartition_is_refused
"Only a whole section without a refusal raises that limit":
  tests/unit/app/run/test_guard.py::test_remembered_limit_survives
'`""` as the units or the assignments':
  tests/unit/roles/test_role_options.py::test_an_empty_string_as_the_assignments_is_refused
