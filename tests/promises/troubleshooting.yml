# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
"Capturing changes nothing on the host":
  tests/sim/test_doctor.py::test_hosts_fail_by_their_threshold_after_all_were_checked
"Private keys, tokens and passwords become `REDACTED`":
  tests/unit/app/capture/test_capture.py::test_a_workers_capture_has_no_token_password_or_key
"so every GPU counts as claimed":
  tests/unit/holds/test_unit.py::test_unreadable_releases_claim_every_gpu_and_are_kept
"as it does by default. bcd offers none":
  tests/unit/app/device_plugin/test_offer.py::test_a_permissive_toolkit_withdraws_every_device
"are unreadable. bcd offers no GPU":
  tests/unit/app/device_plugin/test_offer.py::test_an_unreadable_toolkit_configuration_withdraws_every_device
"offers the GPUs, so bcd offers none":
  tests/unit/app/device_plugin/test_offer.py::test_the_socket_of_nvidias_plugin_counts_only_while_it_responds
"Removals are skipped while another unit is refused":
  tests/unit/app/run/test_guard.py::test_refused_section_removes_nothing_and_is_not_remembered
"when `--tags` selects units":
  tests/unit/roles/test_role_options.py::test_tags_narrow_only
"A line would be unsafe in the env file":
  tests/unit/holds/test_env_file.py::test_an_unsafe_line_fails_only_its_own_new_hold
"or the pods are unreadable":
  tests/unit/app/device_plugin/test_offer.py::test_no_device_is_offered_while_the_pods_cannot_be_read
"The next pass restores it":
  tests/unit/holds/test_unit.py::test_a_damaged_file_is_recreated
