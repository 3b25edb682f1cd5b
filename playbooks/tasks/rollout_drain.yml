# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Takes the host out of every scheduler, and waits until nothing uses its GPUs. Nothing is killed.
---
- name: Drain the host's Slurm node
  when: bcd_is_slurm_node
  ansible.builtin.include_tasks:
    file: drain_slurm.yml

- name: Drain the host's Node
  when: bcd_is_member
  ansible.builtin.include_tasks:
    file: cordon.yml

- name: Run your drain tasks
  when: bcd_rollout_options.drain_tasks != ''
  ansible.builtin.include_tasks:
    file: "{{ bcd_rollout_options.drain_tasks }}"
    apply:
      ignore_unreachable: false

- name: Wait until the GPUs are idle
  bettercompute.bcd.host_info:
    availability: true
  register: bcd_probe
  until: bcd_probe | bettercompute.bcd.rollout_obstacle(bcd_rollout_options, before=bcd_before, plan=bcd_change) == ''
  retries: "{{ [(bcd_timeouts.drain | int) // 5, 1] | max }}"
  delay: 5
  ignore_errors: true

- name: Skip the host if it is still in use
  vars:
    bcd_obstacle: >-
      {{ bcd_probe | bettercompute.bcd.rollout_obstacle(bcd_rollout_options, before=bcd_before, plan=bcd_change) }}
  ansible.builtin.assert:
    that: bcd_obstacle == ''
    fail_msg: "{{ bcd_obstacle }}"
    quiet: true

- name: Record that the change begins
  when: not bcd_goes_back
  ansible.builtin.import_tasks:
    file: rollout_record.yml
  vars:
    bcd_phase: applying
    bcd_is_drained: true

- name: End the drain
  ansible.builtin.set_fact:
    bcd_stage: applying
