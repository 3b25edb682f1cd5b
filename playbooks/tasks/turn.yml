# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Runs a host's action until its turn is over, or until it needs the playbook. This file and turn_break.yml include each
# other for as long as the turn goes on.
---
- name: Maintain the host
  bettercompute.bcd._maintenance_step:
    step: turn
    error: "{{ bcd_task_error | default({}) }}"
  register: bcd_step
  when: lookup('bettercompute.bcd._run', 'has_work')

- name: End the host's turn
  ansible.builtin.meta: end_host
  when: not (lookup('bettercompute.bcd._run', 'has_work') or lookup('bettercompute.bcd._run', 'is_abandoned'))

- name: Continue the turn
  ansible.builtin.include_tasks:
    file: turn_break.yml
  when: lookup('bettercompute.bcd._run', 'has_work')
