# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Runs one pass, forwards or back, and judges it in bcd_pass. The last pass waits for units that are not ready yet.
---
- name: Converge the host
  when: not bcd_goes_back
  bettercompute.bcd._section:
    without: [force_leave, only]
    max_disruption: "{{ 'none' if bcd_is_harmless | default(false) else omit }}"
    only: "{{ omit if bcd_assessment.only is none else bcd_assessment.only }}"
    fail_on: never
  register: bcd_converged
  until: >-
    not bcd_is_last | default(false)
    or not (bcd_converged | bettercompute.bcd.rollout_pass(bcd_assessment.only)).is_settling
  retries: "{{ [(bcd_timeouts.ready | int) // 10, 1] | max }}"
  delay: 10
  ignore_errors: true

- name: Restore the earlier configuration
  when: bcd_goes_back
  bettercompute.bcd.rollout_state:
    state: rolling_back
    ignore_processes: "{{ bcd_rollout_options.ignore_processes }}"
    ignore_slurm: "{{ not bcd_rollout_options.slurm }}"
    remove_units: "{{ bcd_rollout_options.remove_units }}"
    max_disruption: "{{ lookup('bettercompute.bcd.role_var', 'bcd_converge_max_disruption', default='gpu') }}"
    signed_spec: "{{ lookup('bettercompute.bcd.role_var', 'bcd_rollout_rollback_signed_spec', default=omit) }}"
  register: bcd_restored
  until: not bcd_is_last | default(false) or not (bcd_restored | bettercompute.bcd.rollout_pass).is_settling
  retries: "{{ [(bcd_timeouts.ready | int) // 10, 1] | max }}"
  delay: 10
  ignore_errors: true

- name: Judge the pass
  ansible.builtin.set_fact:
    bcd_pass: >-
      {{ bcd_restored | bettercompute.bcd.rollout_pass if bcd_goes_back
      else bcd_converged | bettercompute.bcd.rollout_pass(bcd_assessment.only) }}
