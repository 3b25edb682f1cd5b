# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Uncordons the host's Node, resumes its Slurm node, and waits until they are ready. bcd_stuck_message gets the reason
# if one is not. bcd_stays_out is true if someone else, or a health check, keeps the host out of service.
---
- name: Uncordon the Node and wait until it is ready
  when: bcd_is_member
  bettercompute.bcd.kube_node:
    state: schedulable
  register: bcd_uncordoned
  until: bcd_uncordoned is not unreachable and bcd_uncordoned is not failed and bcd_uncordoned.pending == []
  retries: "{{ [(bcd_timeouts.ready | int) // 5, 1] | max }}"
  delay: 5
  ignore_errors: true

- name: Resume the Slurm node and wait until it responds
  when: bcd_is_slurm_node
  bettercompute.bcd.slurm_node:
    state: resumed
  register: bcd_resumed
  until: bcd_resumed is not unreachable and bcd_resumed is not failed and bcd_resumed.pending == []
  retries: "{{ [(bcd_timeouts.ready | int) // 5, 1] | max }}"
  delay: 5
  ignore_errors: true

- name: Record whether the host is back in service
  vars:
    bcd_results: "{{ [bcd_uncordoned, bcd_resumed] | reject('skipped') }}"
    bcd_waits: >-
      {{ bcd_results | map(attribute='pending', default=[]) | flatten | map(attribute='message') | join(' ') }}
    bcd_errors: >-
      {{ (bcd_results | select('failed') + bcd_results | select('unreachable'))
         | map(attribute='msg', default='No response.') | unique | join(' ') }}
  ansible.builtin.set_fact:
    bcd_stuck_message: >-
      {{ 'The Node is not back in service: ' ~ (bcd_waits or bcd_errors) if bcd_waits or bcd_errors else '' }}
    bcd_stays_out: >-
      {{ (bcd_uncordoned.cordoned_by | default(none) or bcd_resumed.drained_by | default(none)) is not none }}
