# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
"To postpone the change instead":
  tests/unit/units/nvidia_driver/test_nvidia_driver_switch.py::test_nothing_is_installed_for_a_disallowed_swap
"bcd replaces no package until":
  tests/unit/units/nvidia_driver/test_nvidia_driver_switch.py::test_under_a_live_hold_or_a_pending_release_nothing_is_installed
"bcd waits too, because replacing either would abort the jobs":
  tests/unit/units/nvidia_driver/test_companions.py::test_nothing_changes_under_a_job
"the unit fails before it changes the driver":
  tests/unit/units/nvidia_driver/test_companions.py::test_the_driver_stays_if_a_running_companion_cannot_follow
"It never installs packages over a driver from a `.run` file":
  tests/unit/system/packages/test_locks.py::test_packages_are_not_installed_over_a_foreign_driver
"Deleting the line leaves the locks in place":
  tests/unit/units/nvidia_driver/test_source.py::test_holds_stay_without_the_setting_and_go_with_false
"the unit fails before it installs anything":
  tests/unit/units/nvidia_driver/test_nvidia_driver_faults.py::test_without_available_headers_nothing_changes
"refused if it would remove an unrelated package":
  tests/unit/system/packages/test_install.py::test_apt_removes_no_unrelated_package
"or change one that you locked":
  tests/unit/system/packages/test_install.py::test_a_foreign_hold_in_the_way_is_reported
"a container runtime or the kubelet waits for":
  tests/unit/system/packages/test_install.py::test_a_dependency_that_restarts_a_service_waits_for_its_users
"unless one of the host's sources offers the packages":
  tests/unit/units/nvidia_driver/test_source.py::test_nothing_is_added_where_the_refreshed_archive_offers_the_driver
"is refused before anything is written":
  tests/unit/units/nvidia_driver/test_source.py::test_a_wrong_fingerprint_is_refused_before_anything_is_written
"accepts `repository` only in a signed spec":
  tests/unit/app/helper/test_sources.py::test_neither_the_helper_nor_the_agent_adds_a_refused_source
"the agent refuses the unit that names it, and removes nothing":
  tests/unit/app/run/test_root_lists.py::test_no_replay_uses_a_revoked_source_or_removes_anything
"Only package managers and key downloads use it":
  tests/unit/engine/test_proxy.py::test_only_package_managers_get_the_proxy
"the layout fits before it destroys anything":
  tests/unit/units/mig_layout/test_mig_layout.py::test_a_layout_that_does_not_fit_one_gpu_is_refused_before_any_change
"keeps its layout, while the free GPUs change":
  tests/unit/units/mig_layout/test_mig_layout.py::test_a_busy_gpu_is_left_alone_and_the_others_are_partitioned
"Removing the unit leaves the layout in place":
  tests/unit/units/mig_layout/test_mig_mode.py::test_the_layout_stays_when_the_unit_is_removed
"A running daemon is not changed while a slot is held":
  tests/unit/units/gpu_sharing/test_gpu_sharing.py::test_a_running_service_is_left_alone_while_a_slot_is_held
"Docker's restart waits until its containers have stopped":
  tests/unit/tenants/test_guards.py::test_docker_is_restarted_once_its_containers_have_stopped
"or the prebuilt module":
  tests/real/packages/test_stock_images.py::test_the_example_with_secure_boot_needs_the_next_kernel
"or given to a pod or a Slurm job":
  tests/unit/tenants/test_table.py::test_a_cell
"waits until all of the host's GPUs are free":
  tests/sim/test_fleet.py::test_a_changed_layout_waits_for_gpus_that_are_held
"bcd installs the driver and waits for a reboot":
  tests/unit/units/nvidia_driver/test_companions.py::test_under_a_job_fabric_manager_is_left_to_its_unit_and_the_reboot
"does not refresh the package index":
  tests/unit/system/packages/test_install.py::test_check_mode_refreshes_no_index
