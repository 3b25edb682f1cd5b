# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Drains each host in bcd_hosts that has a GPU with the verdict reset, or a GPU in bcd_reset_gpus. Then resets those
# GPUs, verifies them and returns the host to service, at most bcd_reset_max_unavailable of a pool at a time.
#
# Requires become. Running it again resumes an interrupted run. With --check or bcd_reset_dry_run, it only prints the
# waves. See docs/maintenance.md.
#
# bcd_reset_gpus names GPUs by index, UUID or quoted PCI address, or is `all`. These variables mean what their namesakes
# in rollout.yml do: bcd_reset_max_unavailable, bcd_reset_dry_run, bcd_reset_kubernetes, bcd_reset_slurm,
# bcd_reset_wait_for_jobs, bcd_reset_verify_gpus, bcd_reset_drain_tasks, bcd_reset_verify_tasks, bcd_reset_resume_tasks,
# bcd_reset_pause_services, bcd_reset_pause_containers, bcd_reset_fail_on_skipped, bcd_reset_ignore_lost,
# bcd_reset_drain_timeout, bcd_reset_slurm_timeout, bcd_reset_job_timeout and bcd_reset_ready_timeout.
#
# With bcd_reset_ignore_containers, a GPU is reset although an idle container has it. With bcd_reset_allow_reboot, a
# host is rebooted instead if a client that cannot be paused blocks the reset.
#
# The run's statistics have bcd_reset: the lists `reset` and `waves`, and `left_out` and `failed`, which map hosts to
# reasons.
---
- name: Reset sick GPUs
  ansible.builtin.import_playbook: plays/maintenance.yml
  vars:
    bcd_playbook: reset
