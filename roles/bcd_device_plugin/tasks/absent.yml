# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
- name: Find the device plugin's unit file
  ansible.builtin.stat:
    path: "{{ bcd_device_plugin_unit }}"
  register: bcd_device_plugin_file

- name: Remove the device plugin
  when: bcd_device_plugin_file.stat.exists
  block:
    - name: Check that no pod depends on the DRA driver
      bettercompute.bcd._dra_check:
        removal: true

    - name: Disable the device plugin
      bettercompute.bcd._unit_files:
        units: [bcd-device-plugin.service]
        state: disabled

    - name: Stop the device plugin
      ansible.builtin.systemd_service:
        name: bcd-device-plugin.service
        state: stopped

    - name: Remove the device plugin's unit file
      ansible.builtin.file:
        path: "{{ bcd_device_plugin_unit }}"
        state: absent

    - name: Reload systemd
      bettercompute.bcd._unit_files:
        units: [bcd-device-plugin.service]
        state: removed
