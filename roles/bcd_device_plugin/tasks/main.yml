# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
- name: Check the names of the variables
  bettercompute.bcd._check_names:

- name: Validate bcd_device_plugin_state
  ansible.builtin.assert:
    that: bcd_device_plugin_state in ['present', 'absent']
    fail_msg: "Invalid bcd_device_plugin_state '{{ bcd_device_plugin_state }}': use present or absent."
    quiet: true

- name: Read the account's user ID
  ansible.builtin.command:
    argv: [id, -u]
  changed_when: false
  check_mode: false
  register: bcd_device_plugin_uid

- name: Require root
  ansible.builtin.assert:
    that: bcd_device_plugin_uid.stdout == '0'
    fail_msg: "Only root can install or remove the device plugin; the helper cannot. Set become: true."
    quiet: true

- name: Install or remove the device plugin
  ansible.builtin.include_tasks:
    file: "{{ bcd_device_plugin_state }}.yml"
