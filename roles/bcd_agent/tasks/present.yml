# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
# The first role that needs the program installs it, once per run.
- name: Install the bcd program
  ansible.builtin.include_role:
    name: bettercompute.bcd.bcd_program
  when: bcd_program_installed is undefined

- name: Install bcd-agent.service
  ansible.builtin.template:
    src: bcd-agent.service.j2
    dest: "{{ bcd_agent_folder }}/bcd-agent.service"
    owner: root
    group: root
    mode: "0644"
  register: bcd_agent_service

- name: Install bcd-agent.timer
  ansible.builtin.copy:
    src: bcd-agent.timer
    dest: "{{ bcd_agent_folder }}/bcd-agent.timer"
    owner: root
    group: root
    mode: "0644"
  register: bcd_agent_timer

# In check mode the unit files are not written, so systemd may not know the units.
- name: Enable bcd-agent.timer
  bettercompute.bcd._unit_files:
    units: "{{ bcd_agent_units }}"
    written: "{{ bcd_agent_service is changed or bcd_agent_timer is changed }}"
  when: not (ansible_check_mode and (bcd_agent_service is changed or bcd_agent_timer is changed))
  register: bcd_agent_known

# needs_restart covers unit files that an interrupted run wrote but systemd has not loaded.
- name: Start bcd-agent.timer
  ansible.builtin.systemd_service:
    name: bcd-agent.timer
    state: >-
      {{ 'restarted' if bcd_agent_timer is changed or bcd_agent_known.needs_restart | default(false)
         else 'started' }}
  when: not (ansible_check_mode and (bcd_agent_service is changed or bcd_agent_timer is changed))
