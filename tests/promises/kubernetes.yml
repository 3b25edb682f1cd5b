# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
"fails a drain before any change":
  tests/unit/system/kubernetes/test_any_worker.py::test_a_worker_that_cannot_be_drained_fails_before_any_change
"A drain honours PodDisruptionBudgets":
  tests/real/kubernetes/test_other_distribution.py::test_a_pod_under_a_disruption_budget_is_never_interrupted
"To let those pods finish":
  tests/unit/system/kubernetes/test_kube_node.py::test_a_job_that_outlasts_the_timeout_is_not_evicted
"bcd refuses `nvidia-driver`":
  tests/unit/app/run/test_gpu_operator.py::test_a_unit_that_would_undo_the_operators_work_is_refused
"a driver change takes a drain and a reboot":
  tests/unit/app/run/test_gpu_operator.py::test_a_driver_change_needs_a_drained_node_and_a_reboot
"a host joins only those that root lists":
  tests/unit/units/k8s_join/test_unit_refusals.py::test_a_cluster_that_root_does_not_allow_is_not_joined
"A failed join is cleaned up in the same run":
  tests/unit/units/k8s_join/test_unit_failed_join.py::test_the_failure_is_explained_and_the_next_pass_joins
"It appears in no result and stays in no file":
  tests/unit/units/k8s_join/test_unit_in_section.py::test_the_token_is_needed_only_for_the_join_itself
"A worker that someone else joined is never reset":
  tests/unit/units/k8s_join/test_unit.py::test_a_member_joined_by_hand_is_maintained_but_never_reset
"A control plane node is refused":
  tests/unit/units/k8s_join/test_unit_removal.py::test_a_control_plane_is_refused
"blocks the reset, even a forced one":
  tests/unit/units/k8s_join/test_unit_eviction.py::test_force_does_not_override_a_mounted_volume
"The unit waits while the host has a hold":
  tests/unit/units/k8s_join/test_unit_removal.py::test_allocations_block_the_removal_until_they_are_released
"waits while a pod cannot be evicted":
  tests/unit/units/k8s_join/test_unit_eviction.py::test_a_failed_eviction_blocks_the_reset_until_it_is_forced
"waits with a driver change while a pod has a GPU":
  tests/unit/tenants/test_table.py::test_a_cell
"force_leave=true` for one run":
  tests/unit/units/k8s_join/test_unit_eviction.py::test_the_agent_does_not_inherit_force
"so `container-toolkit` leaves it alone":
  tests/unit/units/container_toolkit/test_container_toolkit.py::test_the_containerd_of_rke2_and_k3s_is_left_alone
