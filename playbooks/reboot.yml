# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Reboots the hosts in bcd_hosts that have a unit waiting for a reboot, at most bcd_reboot_max_unavailable of a pool
# (bcd_pool) at a time. Each then gets the units that waited, and is verified. The first host that fails stops its pool.
# On request, it also takes other hosts, and patches them first.
#
# Requires become. Running it again resumes an interrupted run. With --check or bcd_reboot_dry_run, it only prints the
# waves. See docs/maintenance.md.
#
# Variables, with their defaults. A time is in seconds, or a duration such as 10m.
#
# bcd_reboot_max_unavailable (1)     Hosts of a pool that may be unavailable at once, or a percentage.
# bcd_reboot_dry_run (false)         Only print the waves. One host that has it makes the whole run dry.
# bcd_reboot_with_holds (false)      Also reboot hosts with holds, or with a virtual machine on a GPU. A Kubernetes hold
#                                    needs this only while it has pods after the cordon or drain.
# bcd_reboot_without_driver (false)  Also reboot hosts whose next kernel has no NVIDIA module.
# bcd_reboot_again (false)           Reboot a host although its last reboot had no effect. Without it, such a host stops
#                                    its pool.
# bcd_reboot_cordon (true)           Cordon a Kubernetes worker first, and uncordon it afterwards.
# bcd_reboot_drain (false)           Also evict its pods.
# bcd_reboot_wait_for_jobs (false)   First wait for the pods of Jobs and for bare pods.
# bcd_reboot_slurm (true)            Drain a Slurm node, and wait for its jobs. With false, the reboot kills them.
# bcd_reboot_verify_gpus (true)      Test the idle GPUs through CUDA.
# bcd_reboot_drain_timeout (300)     Time for evictions.
# bcd_reboot_slurm_timeout (3600)    Time for Slurm's jobs.
# bcd_reboot_job_timeout (3600)      Time for the pods of bcd_reboot_wait_for_jobs.
# bcd_reboot_ready_timeout (300)     Time for each of the host's units, GPUs, Node and Slurm node to be ready.
# bcd_reboot_timeout (600)           Time for the host to return.
#
# bcd_reboot_if_needed (false)       A request: also take hosts that the system marks for a reboot, or that have a newer
#                                    kernel, a driver mismatch or the verdict reboot.
# bcd_reboot_request                 A request: take every host once for this name, such as 2026-12.
# bcd_reboot_patch_tasks             A task file to run on each host that a request takes, between drain and reboot.
# bcd_reboot_ignore_cdi_specs (false) Patch although a new driver would outdate a CDI spec that bcd does not manage.
#
# With a request, bcd_reboot_drain and bcd_reboot_wait_for_jobs default to true unless bcd_reboot_cordon is false.
# bcd_reboot_canary, bcd_reboot_soak and bcd_reboot_ignore_processes then mean what their namesakes in rollout.yml do.
# These always do: bcd_reboot_pause_services, bcd_reboot_pause_containers, bcd_reboot_fail_on_skipped,
# bcd_reboot_ignore_lost, bcd_reboot_drain_tasks, bcd_reboot_verify_tasks and bcd_reboot_resume_tasks.
#
# The order of hosts alternates between sites (bcd_site). A Node that does not become Ready again fails its host and
# uses up budget, but stops the pool only with a request.
#
# The run's statistics have bcd_reboot: the lists `rebooted`, `proved` (the verified hosts) and `waves`, and `left_out`
# and `failed`, which map hosts to reasons.
---
- name: Reboot the hosts that need it
  ansible.builtin.import_playbook: plays/maintenance.yml
  vars:
    bcd_playbook: reboot
