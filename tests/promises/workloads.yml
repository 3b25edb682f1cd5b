# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
"A source could not be read":
  tests/unit/report/test_owners.py::test_an_unreadable_source_is_an_unknown_owner
"A hold survives reboots":
  tests/unit/holds/test_unit.py::test_a_reboot_keeps_the_hold_and_brings_back_slice_and_env_file
"It never changes while it exists":
  tests/unit/holds/test_unit.py::test_a_changed_assignment_waits_for_a_release
"and the others are still bound":
  tests/sim/test_role_devices.py::test_a_failed_assignment_fails_the_role_after_the_others_are_done
"A new hold waits while a container could not use it":
  tests/unit/holds/test_unit.py::test_a_missing_host_path_does_not_fail_a_new_hold
"`[]` releases all of them":
  tests/sim/test_role_devices.py::test_a_hold_is_bound_kept_and_released_by_the_playbook
"If the variable is undefined, the holds are left alone":
  tests/sim/test_manual.py::test_a_bare_gpu_host_gets_a_driver_a_hold_and_a_new_layout
"A release does not stop the container":
  tests/unit/holds/test_unit.py::test_a_slice_with_a_workload_outlives_its_hold
"keeps each event until it is acknowledged":
  tests/unit/holds/test_unit.py::test_events_are_kept_until_they_are_acknowledged
"offers the kubelet exactly the devices of holds":
  tests/unit/app/device_plugin/test_offer.py::test_exactly_the_kubernetes_holds_are_offered
"offers nothing while one of them runs":
  tests/unit/app/device_plugin/test_offer.py::test_the_socket_of_nvidias_plugin_counts_only_while_it_responds
"each device is withheld until its old pod has ended":
  tests/unit/app/device_plugin/test_offer.py::test_a_device_is_withheld_while_it_overlaps_one_of_another_owners_pod
"A sick device is not offered":
  tests/unit/app/device_plugin/test_dra.py::test_a_sick_device_is_withdrawn_and_none_is_left_to_the_device_plugin
"retries while a PodDisruptionBudget refuses":
  tests/unit/app/device_plugin/test_reaper.py::test_a_refused_eviction_is_retried_until_the_release_is_cancelled
"Once the pods are gone, it completes the release":
  tests/unit/app/device_plugin/test_reaper.py::test_release_eviction_and_event_follow_in_order
"A missing or damaged file never counts as a release":
  tests/unit/app/device_plugin/test_reaper.py::test_damaged_or_missing_files_of_a_hold_are_not_a_release
"wait until its devices are allocatable again":
  tests/unit/rollout/test_rollout_sequence.py::test_a_kubernetes_hold_is_kept_and_must_be_allocatable_before_the_uncordon
"never changes the devices under a job":
  tests/unit/app/slurm_gres/test_slurm_gres.py::test_nothing_changes_under_a_job
"the node stays drained with slurmd stopped":
  tests/unit/app/slurm_gres/test_slurm_gres.py::test_the_node_stays_drained_until_slurmctld_has_the_same_gpus
"The first run keeps the node's type names":
  tests/unit/app/slurm_gres/test_type_names.py::test_a_site_keeps_its_names_and_its_slurm_conf
"It never gives Slurm another GPU":
  tests/unit/app/slurm_gres/test_slurm_gres.py::test_a_pass_gives_slurm_nothing_that_a_hold_has_released
"changes the layout once the jobs have ended":
  tests/unit/app/slurm_gres/test_slurm_gres.py::test_a_layout_change_drains_the_node_and_updates_the_file
"never resumes a node that has someone else's reason":
  tests/unit/system/slurm/test_slurm_node.py::test_another_drain_stays
"Configless nodes and shared directories are refused":
  tests/unit/app/slurm_gres/test_slurm_gres.py::test_a_file_that_is_unread_or_not_the_nodes_own_is_refused_but_can_be_left
"the unit waits while a GPU is in use":
  tests/unit/units/vfio/test_vfio.py::test_an_open_gpu_stays_and_another_moves
"never takes a GPU from a running guest":
  tests/unit/units/vfio/test_vfio.py::test_a_running_machine_keeps_its_gpu
"fails instead and names the owner":
  tests/unit/units/vfio/test_vfio.py::test_the_hook_refuses_only_the_claimed_gpu
"refuses a guest that needs memory that holds have booked":
  tests/unit/tenants/test_guards.py::test_a_guest_does_not_get_the_memory_that_holds_have_booked
"blocks whatever its tenants would block":
  tests/unit/tenants/test_table.py::test_an_unreadable_source_blocks_what_its_tenants_would
"is refused or skips the host, and names the tenant":
  tests/unit/tenants/test_table.py::test_a_cell
"unless bcd itself has cordoned the Node":
  tests/unit/tenants/test_table.py::test_only_the_present_cordon_of_bcd_pauses_a_hold
"does not block once its pods have left":
  tests/unit/rollout/test_reboot_and_reset.py::test_a_kubernetes_hold_is_no_obstacle_once_its_pods_have_left
"also block a rollout":
  tests/unit/tenants/test_guards.py::test_a_rollout_skips_a_host_whose_containers_keep_docker_from_restarting
"Every source was read, and nobody has it":
  tests/unit/report/test_owners.py::test_an_unreadable_source_is_an_unknown_owner
"NVIDIA's device plugin and DRA driver":
  tests/unit/app/device_plugin/test_dra.py::test_nothing_is_published_beside_nvidias_driver
"and 15 seconds later":
  tests/unit/app/device_plugin/test_reaper.py::test_the_first_eviction_waits_for_the_scheduler_to_notice
"is sick or was just released is evicted":
  tests/unit/app/device_plugin/test_dra.py::test_a_pod_that_was_allocated_a_withdrawn_device_is_refused_and_evicted
"To cancel a release, restore the assignment":
  tests/unit/app/device_plugin/test_reaper.py::test_a_refused_eviction_is_retried_until_the_release_is_cancelled
"therefore starts before the kubelet at boot":
  tests/unit/app/device_plugin/test_offer.py::test_the_service_starts_before_the_kubelet_of_every_distribution
"refuses the file's own GPU lines":
  tests/unit/app/slurm_gres/test_slurm_gres.py::test_other_lines_are_kept_and_other_gpu_lines_need_take_over
"The pass drains the node for a replaced GPU":
  tests/unit/app/slurm_gres/test_slurm_gres.py::test_a_pass_drains_a_node_whose_gpu_was_replaced_under_slurmd
"Slurm keeps its GPUs meanwhile":
  tests/real/slurm/test_rollout.py::test_a_long_job_delays_no_other_node
"Shares its group with a device on a host driver":
  tests/unit/units/vfio/test_vfio.py::test_a_shared_group_and_an_unknown_gpu_are_refused
"Shows the console":
  tests/unit/units/vfio/test_vfio.py::test_the_console_stays
"the unit fails and names the setting to remove":
  tests/unit/units/vfio/test_vfio_sites.py::test_a_gpu_of_another_owner_is_left_alone_and_the_owner_is_named
"that no hold or virtual machine has":
  tests/unit/tenants/test_table.py::test_a_cell
"It allows every guest if the `bcd` command is missing or fails":
  tests/unit/units/vfio/test_vfio.py::test_the_hook_allows_a_guest_if_the_program_is_missing_or_fails
"slurmd does not start until a pass has rewritten the file":
  tests/real/slurm/test_gres.py::test_jobs_get_the_gpus_that_no_hold_has
"you can switch under running pods":
  tests/real/kubernetes/test_dra_driver.py::test_a_switch_of_the_api_never_offers_a_device_twice_and_lets_old_pods_end
"bcd does not reload systemd":
  tests/unit/tenants/test_device_rules.py::test_nothing_reloads_systemd_until_the_container_has_ended
"It installs the services":
  tests/real/systemd/test_daemon_reload.py::test_the_services_are_installed_and_removed_without_a_reload
"refuses to change the device plugin's":
  tests/real/systemd/test_daemon_reload.py::test_settings_that_an_interrupted_run_wrote_fail_until_they_can_take_effect
"also blocks the reset of a GPU that has MIG devices":
  tests/unit/tenants/test_table.py::test_a_reset_takes_no_mig_devices_that_it_cannot_recreate
"A rollback or retry that disturbs no GPU goes ahead":
  tests/unit/rollout/test_rollout_sequence.py::test_a_change_that_failed_in_service_is_undone_beside_an_idle_container
