# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
"The helper serves only root and the group":
  tests/unit/app/helper/test_service.py::test_root_and_members_of_the_group_are_served
"the host refuses unsigned changes":
  tests/unit/app/signed/test_attacks.py::test_an_unsigned_request_changes_nothing
"A spec that fails these checks changes nothing":
  tests/unit/app/signed/test_attacks.py::test_an_invalid_signed_spec_changes_nothing
"a host binds to the `node_id` of the first spec":
  tests/unit/trust/test_acceptance.py::test_the_first_spec_sets_the_node_id_without_a_join_record
"A host refuses a bundle that is older":
  tests/unit/trust/test_acceptance.py::test_a_rotation_adds_a_root_switches_to_it_and_drops_the_old_one
"The helper cannot change it":
  tests/unit/app/signed/test_host_config.py::test_a_non_root_account_is_refused_with_a_fix
"If anyone but root can write it, the host refuses every run":
  tests/unit/app/helper/test_service.py::test_an_untrusted_configuration_fails_every_request
"keeps a setting whose variable you omit":
  tests/unit/app/signed/test_host_config.py::test_omitted_options_keep_their_values
"It verifies a signed spec again each time":
  tests/unit/app/agent/test_service.py::test_a_tampered_stored_spec_is_refused
"obeys the remembered `max_disruption`":
  tests/unit/app/agent/test_service.py::test_an_unattended_pass_keeps_the_last_disruption_limit
"and never reboots":
  tests/unit/app/agent/test_all_units.py::test_the_agent_leaves_a_required_reboot_to_the_operator
"It denies rebooting, setting the clock":
  tests/unit/project/test_sandbox.py::test_unneeded_system_calls_are_refused_without_killing_the_program
"The helper refuses unknown fields, and takes no file paths":
  tests/unit/app/helper/test_service.py::test_a_request_cannot_override_busy_gpus_or_allowed_clusters
"A host joins only a cluster that root has listed":
  tests/unit/app/helper/test_service.py::test_a_cluster_that_root_does_not_allow_is_not_joined
"the helper adds only package sources that root has listed":
  tests/unit/app/helper/test_sources.py::test_neither_the_helper_nor_the_agent_adds_a_refused_source
"Sysctls that run programs as root are refused":
  tests/unit/app/helper/test_service.py::test_a_key_that_runs_a_program_as_root_is_refused_and_nothing_written
"bcd removes private keys, bootstrap tokens, URL credentials":
  tests/sim/test_secrets.py::test_modules_and_the_program_hide_secrets
"hides the diff of a file that is not world-readable":
  tests/unit/app/helper/test_service.py::test_a_file_that_is_not_world_readable_is_not_shown
"An accepted spec stays valid after its certificate expires":
  tests/unit/trust/test_acceptance.py::test_only_the_accepted_body_stays_valid_after_its_certificate_expires
"bcd ignores a kubelet that another account or a container runs":
  tests/unit/system/kubernetes/test_kubelet.py::test_a_kubelet_of_a_user_or_in_a_container_is_ignored
"`exec` plugin only if no other account can write that file":
  tests/unit/system/kubernetes/test_any_worker.py::test_a_plugin_in_a_file_that_others_can_write_is_not_run
"Reports treat hosts' results as untrusted, and escape them":
  tests/unit/report/test_page.py::test_no_text_becomes_a_tag
"raw I/O and sockets, the kernel log, BPF":
  tests/unit/project/test_sandbox.py::test_unneeded_capabilities_are_dropped
"and user namespaces":
  tests/unit/project/test_sandbox.py::test_the_other_restrictions_are_set
"until you unpin its CA":
  tests/unit/trust/test_acceptance.py::test_only_the_accepted_body_stays_valid_after_its_certificate_expires
