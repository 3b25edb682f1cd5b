# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# The survey questions. AWX stores a question exactly as it was sent, so a comparison detects manual changes. Playbooks
# receive the answers as strings.
#
# An answer is an extra variable, which overrides the inventory. So no option is required or has a default: AWX passes
# a default to every job, even an empty one, and even to a workflow's jobs, whose forms nobody sees.
---
bcd_awx_question_hosts:
  question_name: Hosts
  question_description: "A pattern of hosts or groups, such as bcd_pool_sandbox_fra. Empty means all"
  variable: bcd_hosts
  type: text
  required: false

bcd_awx_question_disruption:
  question_name: Maximum disruption
  question_description: "none: files, kernel values, packages. service: restarts too. gpu: drivers, MIG and resets too"
  variable: bcd_converge_max_disruption
  type: multiplechoice
  required: false
  choices: "none\nservice\ngpu"

bcd_awx_question_unavailable:
  question_name: Maximum unavailable hosts per pool
  question_description: "A number, or a percentage of the whole pool such as 10%"
  variable: bcd_reboot_max_unavailable
  type: text
  required: false

# A launch can set only the variables of its survey.
bcd_awx_only_for_programs:
  question_name: The same limit under the name of reboot
  question_description: Only for programs. bcd_patch_max_unavailable overrides it, even from the inventory

bcd_awx_question_drain:
  question_name: Drain Kubernetes workers
  question_description: "Leave this empty to drain. false only cordons, so the reboot ends the pods that remain"
  variable: bcd_reboot_drain
  type: multiplechoice
  required: false
  choices: "false\ntrue"

bcd_awx_question_with_holds:
  question_name: Reboot hosts with holds
  question_description: "true also reboots hosts with holds that bcd does not keep, which interrupts their workloads"
  variable: bcd_reboot_with_holds
  type: multiplechoice
  required: false
  choices: "false\ntrue"

bcd_awx_question_if_needed:
  question_name: Reboot for system updates and faults
  question_description: "true also takes hosts with pending updates, a driver mismatch or the verdict reboot"
  variable: bcd_reboot_if_needed
  type: multiplechoice
  required: false
  choices: "false\ntrue"

bcd_awx_question_request:
  question_name: Reboot all chosen hosts
  question_description: "A name such as 2026-12. Each host is rebooted once for it. To install updates, launch patch"
  variable: bcd_reboot_request
  type: text
  required: false

bcd_awx_question_since:
  question_name: Last patched before
  question_description: "A date or time, such as 2027-01-15T14:30Z. Hosts whose last patch is older are due"
  variable: bcd_patch_since
  type: text
  required: false

bcd_awx_question_dry_run:
  question_name: Dry run
  question_description: "true lists the planned waves and reboots nothing"
  variable: bcd_reboot_dry_run
  type: multiplechoice
  required: false
  choices: "false\ntrue"

bcd_awx_question_rollback:
  question_name: Roll back after a failure
  question_description: "true restores the earlier driver and settings of a host that fails"
  variable: bcd_rollout_rollback
  type: multiplechoice
  required: false
  choices: "false\ntrue"

bcd_awx_question_retry:
  question_name: Retry failed hosts
  question_description: "true clears the failures of earlier rollouts, which otherwise stop their pools"
  variable: bcd_rollout_retry
  type: multiplechoice
  required: false
  choices: "false\ntrue"

bcd_awx_question_doctor:
  question_name: Failure threshold
  question_description: The job fails on a finding of this level or worse
  variable: bcd_doctor_fail_on
  type: multiplechoice
  required: false
  choices: "failure\nwarning\nnever"

bcd_awx_question_health:
  question_name: Failure threshold
  question_description: A host fails if a GPU has this verdict or a worse one
  variable: bcd_health_fail_on
  type: multiplechoice
  required: false
  choices: "reset\nreboot\nreplace\nnever"

bcd_awx_question_verify:
  question_name: Failure threshold
  question_description: A host fails on this result or a worse one
  variable: bcd_verify_fail_on
  type: multiplechoice
  required: false
  choices: "partial\nuntested\nfailed\nnever"

bcd_awx_question_dcgm:
  question_name: DCGM level
  question_description: "The level of dcgmi diag, or 0 for none. Levels from 2 need idle GPUs and put them under load"
  variable: bcd_verify_dcgm_level
  type: multiplechoice
  required: false
  choices: "0\n1\n2\n3\n4"

# The only question of its templates, and so required. AWX encrypts a password and hides it in the job's details. There
# is no `max`, because AWX's refusal of a long answer quotes the answer. The playbook checks the size.
bcd_awx_question_node_specs:
  question_name: NodeSpecs
  question_description: "Base64 of a JSON object that maps each host's name to the text of its NodeSpec. At most 1 MiB"
  variable: bcd_node_specs_base64
  type: password
  required: true
