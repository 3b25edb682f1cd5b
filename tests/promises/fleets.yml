# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
"ends the command with exit status 4 before any task":
  tests/sim/test_fleet.py::test_an_invalid_document_fails_every_command_with_all_errors
"refuse to run if a FleetConfig among the sources was not read":
  tests/sim/test_fleet.py::test_an_unread_fleet_does_not_let_hosts_use_a_fallback
"value is refused there":
  tests/unit/fleet/test_fleet_input.py::test_a_vault_value_is_refused_without_being_decrypted
"A failed discovery never removes a unit":
  tests/sim/test_discovered_labels.py::test_converge_discovers_only_where_needed_and_a_failed_discovery_removes_nothing
"if an applied unit would still match with more GPUs":
  tests/unit/fleet/test_discovery.py::test_a_gpu_that_fell_off_the_bus_removes_no_unit
"the whole host keeps its layout until a later run finds the GPUs free":
  tests/sim/test_fleet.py::test_a_changed_layout_waits_for_gpus_that_are_held
