# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Rolls the section in the variables of the role bcd_converge out to the hosts in bcd_hosts. Each pool (bcd_pool) starts
# with a canary, and its waves then double up to bcd_rollout_max_unavailable. A host is drained if its change would
# disturb its workloads. The first host that fails stops its pool.
#
# Requires become. Running it again resumes an interrupted rollout. With --check or bcd_rollout_dry_run, it only prints
# the waves. See docs/maintenance.md.
#
# Variables, with their defaults. A time is in seconds, or a duration such as 10m.
#
# bcd_rollout_max_unavailable (1)       Hosts of a pool that may be unavailable at once, or a percentage.
# bcd_rollout_canary (1)                Hosts in a pool's first wave, or a percentage.
# bcd_rollout_soak (0)                  Time between waves. Without it, a free place in the budget is filled at once.
# bcd_rollout_dry_run (false)           Only print the waves. One host that has it makes the whole run dry.
# bcd_rollout_rollback (false)          Roll back a host that fails, or that failed in an earlier run.
# bcd_rollout_rollback_signed_spec      The spec to roll back to, on a host that requires signatures.
# bcd_rollout_retry (false)             Clear recorded failures, and try those hosts again.
# bcd_rollout_remove_units (false)      Remove applied units that the section lacks, and in a rollback those that the
#                                       rollout added. A signed spec that lacks an applied unit is refused without it.
# bcd_rollout_kubernetes (drain)        `drain` evicts pods. `cordon` only waits for GPU pods and processes to end.
#                                       `ignore` leaves the Node alone. A Kubernetes hold skips its host with `ignore`,
#                                       or if the change would repartition, share or pass through GPUs, or leave the
#                                       cluster.
# bcd_rollout_wait_for_jobs (false)     Wait for the pods of Jobs and for bare pods, instead of evicting them.
# bcd_rollout_slurm (true)              Drain a Slurm node, and wait for its jobs.
# bcd_rollout_ignore_processes (false)  Change a drained host although pods, containers or processes have its GPUs. They
#                                       may lose them, and a reboot kills them.
# bcd_rollout_pause_services,           Your systemd services and Docker containers to stop for the change, and to start
# bcd_rollout_pause_containers          afterwards. Each is a list, or names separated by commas.
# bcd_rollout_fail_on_skipped (false)   Fail the run if a host is skipped.
# bcd_rollout_ignore_cdi_specs (false)  Change the driver although only a service of yours can regenerate a CDI spec.
# bcd_rollout_ignore_lost               What the host may lack after the change although it had it before: any of
#                                       devices, fabric, resources, slurm, holds and clients.
# bcd_rollout_verify_gpus (true)        Test the GPUs, with the bcd_verify_* variables of the verify playbook. On a host
#                                       that was not drained, only idle GPUs are tested.
# bcd_rollout_drain_tasks,              Your own task files, by absolute path or relative to the working directory.
# bcd_rollout_verify_tasks,             With drain tasks, a host with a virtual machine or an idle container on a GPU
# bcd_rollout_resume_tasks              is drained instead of skipped, because they may move it.
# bcd_rollout_drain_timeout (300)       Time for evictions, and again for GPU processes to end.
# bcd_rollout_slurm_timeout (3600)      Time for Slurm's jobs.
# bcd_rollout_job_timeout (3600)        Time for the pods of bcd_rollout_wait_for_jobs.
# bcd_rollout_ready_timeout (300)       Time for each of the host's lock, units, GPUs, Node and Slurm node to be ready.
#
# bcd_reboot_timeout, bcd_reboot_again and bcd_reboot_without_driver apply as in reboot.yml.
#
# Hosts with Slurm jobs come after idle ones, and those that need no drain come last. A host with nothing to change is
# left alone. It records the section's generation in the next converge, and one that keeps a unit that the section
# lacks does not record it.
#
# The run's statistics have bcd_rollout: the lists `changed`, `rolled_back` and `waves`, and `left_out` and `failed`,
# which map hosts to reasons. A host that was rolled back also counts as failed.
---
- name: Roll the section out
  ansible.builtin.import_playbook: plays/maintenance.yml
  vars:
    bcd_playbook: rollout
