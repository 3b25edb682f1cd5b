# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
- name: Check the names of the variables
  bettercompute.bcd._check_names:

- name: Validate bcd_agent_state
  ansible.builtin.assert:
    that: bcd_agent_state in ['present', 'absent']
    fail_msg: "Invalid bcd_agent_state '{{ bcd_agent_state }}': use present or absent."
    quiet: true

- name: Install the agent
  ansible.builtin.include_tasks:
    file: present.yml
  when: bcd_agent_state == 'present'

- name: Remove the agent
  ansible.builtin.include_tasks:
    file: absent.yml
  when: bcd_agent_state == 'absent'
