# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Runs a host's action until its maintenance is over, or until it needs the playbook. This file and between_steps.yml
# include each other until then.
---
- name: Maintain the host
  bettercompute.bcd._maintenance_step:
    step: maintain
    error: "{{ bcd_task_error | default({}) }}"
  register: bcd_step
  when: lookup('bettercompute.bcd._run', 'has_work')

- name: End the host's maintenance
  ansible.builtin.meta: end_host
  when: not (lookup('bettercompute.bcd._run', 'has_work') or lookup('bettercompute.bcd._run', 'is_abandoned'))

- name: Continue the maintenance
  ansible.builtin.include_tasks:
    file: between_steps.yml
  when: lookup('bettercompute.bcd._run', 'has_work')
