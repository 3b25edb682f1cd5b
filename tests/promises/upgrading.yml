# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
"It keeps the settings that you omit":
  tests/unit/app/signed/test_host_config.py::test_omitted_options_keep_their_values
"an older helper serves the requests that it knows":
  tests/compat/test_old_helper.py::test_check_converge_hold_status_and_release
"in a newer format":
  tests/unit/app/run/test_damaged_state.py::test_a_file_of_a_newer_release_is_reported
"Playbooks and programs written for a release keep working":
  tests/compat/test_interface.py::test_nothing_public_was_removed_or_changed
"Whatever a release wrote on a host or in a report stays readable":
  tests/compat/test_upgrade.py::test_status_reports_what_the_release_reported
"Managed files keep their bytes unless a fix requires a change":
  tests/compat/test_upgrade.py::test_converge_only_adds_the_service_for_power_limits
"It refuses newer options":
  tests/unit/app/helper/test_request.py::test_an_unknown_field_is_refused_with_the_helper_s_version
"newer options and units":
  tests/unit/app/helper/test_service.py::test_an_unknown_unit_is_refused
