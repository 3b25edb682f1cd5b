# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# What a host's action cannot do itself. Every host takes the same way through this file: under the linear strategy, a
# host in one branch could otherwise wait forever for a host in the next.
---
- name: Probe the changed hosts
  bettercompute.bcd._maintenance_step:
    step: recheck
    host: "{{ item }}"
  delegate_to: "{{ item }}"
  delegate_facts: true
  loop: "{{ bcd_step.rechecks }}"

- name: Run your tasks
  block:
    - name: Include your tasks
      ansible.builtin.include_tasks:
        file: "{{ bcd_task_file }}"
      loop: "{{ [bcd_step.file] | select | list }}" # an import in the file can see a loop's variable, but not a host's
      loop_control:
        loop_var: bcd_task_file
  rescue:
    # Ansible does not censor ansible_failed_result, and the reason is stored and published.
    - name: Keep the error
      ansible.builtin.set_fact:
        bcd_task_error:
          call: "{{ bcd_step.call }}"
          task: "{{ '' if ansible_failed_task.no_log | default(false) else ansible_failed_task.name }}"
          message: >-
            {{ 'A task with no_log failed.' if ansible_failed_task.no_log | default(false)
            else ansible_failed_result | bettercompute.bcd._task_error }}

- name: Go on
  ansible.builtin.import_tasks:
    file: maintain_host.yml
