# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
"The token never follows a redirect":
  tests/sim/test_awx_setup.py::test_a_redirect_is_reported_and_not_followed
"A question left empty keeps the inventory's value":
  tests/sim/test_awx_setup.py::test_the_forms_of_a_release_are_corrected_and_still_take_its_answers
"An unknown name fails the job":
  tests/sim/test_runner.py::test_a_slice_fails_for_a_mistyped_name_and_not_for_a_host_of_another_slice
"`reboot` and `rollout` are never sliced":
  tests/sim/test_awx_setup.py::test_each_playbook_has_a_template_and_only_those_that_ignore_pools_are_sliced
"A failed reboot or a denied approval ends the workflow":
  tests/sim/test_awx_setup.py::test_the_workflow_reboots_only_after_an_approval
"Every job warns until you delete it":
  tests/sim/test_runner.py::test_a_limit_may_leave_a_group_empty_and_a_deleted_variable_is_named
"A sync fails rather than lose the hosts":
  tests/sim/test_runner.py::test_a_sync_that_would_lose_the_hosts_fails
