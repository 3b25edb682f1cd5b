# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
- name: Find the agent's unit files
  ansible.builtin.stat:
    path: "{{ bcd_agent_folder }}/{{ item }}"
  loop: "{{ bcd_agent_units }}"
  register: bcd_agent_there

- name: Disable the agent
  bettercompute.bcd._unit_files:
    units: "{{ bcd_agent_units }}"
    state: disabled
  when: bcd_agent_there.results[0].stat.exists

# A running pass finishes before the service stops.
- name: Stop the agent
  ansible.builtin.systemd_service:
    name: "{{ item.item }}"
    state: stopped
  loop: "{{ bcd_agent_there.results | selectattr('stat.exists') }}"
  loop_control:
    label: "{{ item.item }}"

- name: Remove the agent's unit files
  ansible.builtin.file:
    path: "{{ bcd_agent_folder }}/{{ item }}"
    state: absent
  loop: "{{ bcd_agent_units }}"
  register: bcd_agent_files

- name: Reload systemd
  vars:
    bcd_agent_is_gone: "{{ bcd_agent_files is changed }}"
  bettercompute.bcd._unit_files:
    units: "{{ bcd_agent_units }}"
    state: removed
  when: bcd_agent_is_gone
