# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Records bcd_phase on the host. An unreachable host must not go on without its record.
---
- name: Record the phase
  bettercompute.bcd.rollout_state:
    state: "{{ bcd_phase }}"
    drained: "{{ bcd_is_drained | default(false) }}"
    ignore_processes: "{{ bcd_rollout_options.ignore_processes }}"
    ignore_slurm: "{{ not bcd_rollout_options.slurm }}"
    check_source: "{{ bcd_checks_source | default(false) }}"
  register: bcd_recorded

- name: Check that the phase was recorded
  ansible.builtin.assert:
    that: bcd_recorded.rollout is defined
    fail_msg: "Cannot record the rollout on the host: {{ bcd_recorded.msg | default('No response.') }}"
    quiet: true
