# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
# The first role that needs the program installs it, once per run.
- name: Install the bcd program
  ansible.builtin.include_role:
    name: bettercompute.bcd.bcd_program
  when: bcd_program_installed is undefined

- name: Install bcd-helper.socket
  ansible.builtin.copy:
    src: bcd-helper.socket
    dest: "{{ bcd_helper_folder }}/bcd-helper.socket"
    owner: root
    group: root
    mode: "0644"
  register: bcd_helper_socket

- name: Install bcd-helper.service
  ansible.builtin.template:
    src: bcd-helper.service.j2
    dest: "{{ bcd_helper_folder }}/bcd-helper.service"
    owner: root
    group: root
    mode: "0644"
  register: bcd_helper_service

# In check mode the unit files are not written, so systemd may not know the units.
- name: Enable bcd-helper.socket
  bettercompute.bcd._unit_files:
    units: "{{ bcd_helper_units }}"
    written: "{{ bcd_helper_socket is changed or bcd_helper_service is changed }}"
  when: not (ansible_check_mode and (bcd_helper_socket is changed or bcd_helper_service is changed))
  register: bcd_helper_known

# A restart stops the old helper once its current pass finishes, and the next request starts the new one.
# needs_restart covers unit files that an interrupted run wrote but systemd has not loaded.
- name: Start bcd-helper.socket
  ansible.builtin.systemd_service:
    name: bcd-helper.socket
    state: >-
      {{ 'restarted' if bcd_helper_socket is changed or bcd_helper_service is changed
         or bcd_program_installed is changed or bcd_helper_known.needs_restart | default(false)
         else 'started' }}
  when: not (ansible_check_mode and (bcd_helper_socket is changed or bcd_helper_service is changed))
