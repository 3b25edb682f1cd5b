# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
"verify each before it returns to service":
  tests/unit/rollout/test_fault_sweep.py::test_a_fault_at_any_operation_costs_no_workload_and_the_next_run_finishes
"It stops before any drain if a variable":
  tests/sim/test_rollout.py::test_check_mode_and_failed_prechecks_touch_no_host
"or setting is invalid":
  tests/unit/rollout/test_rollout_sequence.py::test_a_refused_setting_on_one_host_stops_the_run_before_any_drain
"or if no package source offers the new driver":
  tests/unit/rollout/test_rollout_sequence.py::test_a_driver_that_no_source_offers_fails_before_any_drain
"the canary, which must pass before another begins":
  tests/unit/rollout/test_pool_runs.py::test_a_bad_driver_stops_at_the_canary_and_the_others_stay_marked
"A drain never ends a Slurm job":
  tests/real/slurm/test_slurm_node.py::test_a_drain_leaves_a_job_running
"Pods are evicted within their PodDisruptionBudgets":
  tests/unit/system/kubernetes/test_kube_node.py::test_a_refused_eviction_is_repeated_until_the_budget_allows_it
"lets Jobs and bare pods finish first":
  tests/unit/rollout/test_rollout_sequence.py::test_a_drain_can_wait_for_kubernetes_jobs
"once the kubelet and Slurm can use the GPUs":
  tests/unit/rollout/test_rollout_sequence.py::test_a_kubernetes_hold_is_kept_and_must_be_allocatable_before_the_uncordon
"Units that the section lacks stay applied":
  tests/unit/rollout/test_rollout_sequence.py::test_a_unit_that_is_applied_during_the_drain_is_kept
"or a virtual machine on a GPU is not drained":
  tests/unit/rollout/test_rollout_sequence.py::test_a_host_in_use_is_skipped_and_left_as_it_was
"the host returns to service unchanged":
  tests/unit/rollout/test_rollout_sequence.py::test_a_host_in_use_is_skipped_and_left_as_it_was
"stays cordoned and drained, and stops its pool":
  tests/unit/rollout/test_rollout_sequence.py::test_an_error_after_the_change_keeps_the_host_out_and_stops_the_pool
"has become sick or unreachable by the next wave stops the pool too":
  tests/unit/rollout/test_pool_runs.py::test_a_canary_that_fails_after_its_wave_stops_the_pool
"blocks later rollouts in its pool, even with":
  tests/unit/rollout/test_pool_runs.py::test_a_failure_marks_and_blocks_the_hosts_outside_the_run
"The host gets its earlier section, pinned to the driver that it had":
  tests/sim/test_rollout.py::test_a_bad_driver_stops_at_the_canary_and_is_rolled_back
"If the rollback fails too, the host stays out of service":
  tests/unit/rollout/test_rollout_sequence.py::test_a_rollback_that_fails_is_recorded_and_keeps_the_host_out
"To give the rollout up, put the earlier driver there":
  tests/unit/rollout/test_pool_runs.py::test_a_retry_with_the_earlier_section_gives_a_failed_rollout_up
"Only failed hosts are rolled back":
  tests/unit/rollout/test_pool_runs.py::test_a_rollback_leaves_the_hosts_that_passed_on_the_new_driver
"the agent leave the change to the rollout":
  tests/unit/app/passes/test_rollout_gate.py::test_other_settings_are_held_back_and_other_units_converge
"on a GPU are skipped, unless":
  tests/unit/rollout/test_rollout_sequence.py::test_no_pod_is_evicted_once_an_owner_has_arrived
"A host whose next kernel has no NVIDIA module stays up":
  tests/unit/rollout/test_next_kernel.py::test_the_host_fails_and_its_pool_continues
"cannot be verified stays out of service, and stops its pool":
  tests/unit/rollout/test_reboot_and_reset.py::test_a_failed_verification_stops_the_pool_and_undoes_an_uncordon
"the host gets no second one without":
  tests/unit/rollout/test_reboot_and_reset.py::test_again_reboots_a_host_whose_reboot_had_no_effect
"A GPU that is still in use after the drain is not reset":
  tests/unit/rollout/test_reboot_and_reset.py::test_a_gpu_in_use_is_not_reset
"A host whose GPU stays sick stays out of service":
  tests/unit/rollout/test_reboot_and_reset.py::test_a_gpu_that_stays_sick_keeps_its_host_out_whatever_runs_next
"MIG layouts, power limits and compute modes are restored":
  tests/unit/app/reset/test_reset.py::test_everything_is_restored
"The budget covers the whole pool":
  tests/unit/rollout/test_pool_runs.py::test_a_used_up_budget_ends_with_a_summary
"returns to service only after it is verified":
  tests/unit/rollout/test_rollout_sequence.py::test_a_later_run_that_skips_a_half_changed_host_keeps_it_out
"skip a host whose rollout is unfinished or failed":
  tests/unit/rollout/test_reboot_and_reset.py::test_a_failed_rollout_is_left_to_the_rollout
"A second run leaves such a pool alone":
  tests/unit/rollout/test_pool_runs.py::test_a_second_run_leaves_the_pool_of_a_live_run_alone
"lifts only its own cordons and drains":
  tests/unit/app/health/test_quarantine.py::test_an_administrators_cordon_stays
"restarts a drained Slurm node that has no jobs, and leaves it drained":
  tests/unit/rollout/test_reboot_and_reset.py::test_a_slurm_node_that_was_emptied_by_hand_is_rebooted_and_stays_drained
"The last of the two to finish":
  tests/unit/app/health/test_quarantine.py::test_a_cordon_shared_with_a_reboot_stays_until_both_lift_it
"the playbook disrupts it no further":
  tests/unit/rollout/test_rollout_sequence.py::test_a_host_that_may_be_back_in_service_is_disrupted_no_further
"Kubernetes holds and":
  tests/unit/rollout/test_rollout_sequence.py::test_a_kubernetes_hold_is_kept_and_must_be_allocatable_before_the_uncordon
"Slurm's GPUs stay reserved through a driver change":
  tests/real/slurm/test_rollout.py::test_a_long_job_delays_no_other_node
"Preview the waves":
  tests/unit/rollout/test_pool_runs.py::test_a_dry_run_changes_nothing_not_even_a_mark
"An unreachable host also stops a rollout":
  tests/unit/rollout/test_assessment.py::test_an_unreachable_host_stops_its_pool_because_a_rollout_may_have_broken_it
"limit how many hosts of a pool are unavailable at once":
  tests/unit/rollout/test_schedule.py::test_each_pool_grows_from_its_canary_to_the_remaining_budget_and_stays_full
"and the next run waits for that":
  tests/unit/rollout/test_pool_runs.py::test_a_dead_run_is_resumed_once_its_lease_has_expired
"only fails to become Ready uses up budget":
  tests/unit/rollout/test_reboot_and_reset.py::test_a_node_that_does_not_come_back_uses_the_budget_without_stopping_the_pool
"the resume tasks run and the host is skipped":
  tests/unit/rollout/test_rollout_sequence.py::test_the_resume_tasks_run_after_a_failed_drain_task
"If a verification or resume task fails, the host fails":
  tests/unit/rollout/test_rollout_sequence.py::test_an_error_after_the_change_keeps_the_host_out_and_stops_the_pool
"The host is out of service already":
  tests/unit/rollout/test_assessment.py::test_why_a_host_is_not_changed
"unless you set `bcd_rollout_remove_units`":
  tests/unit/rollout/test_assessment.py::test_a_unit_that_left_the_section_is_removed_only_on_request
"a source must also offer the loaded version":
  tests/unit/rollout/test_rollout_sequence.py::test_a_driver_that_no_source_offers_fails_before_any_drain
"One that disturbs nothing, such as a sysctl, needs no drain":
  tests/unit/rollout/test_rollout_sequence.py::test_a_harmless_change_is_made_in_service
"such as a notebook, is not drained either":
  tests/sim/test_rollout.py::test_an_idle_container_keeps_its_host_unchanged_unless_it_is_ignored
