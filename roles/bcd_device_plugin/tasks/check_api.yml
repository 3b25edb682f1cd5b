# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
- name: Validate bcd_device_plugin_api
  ansible.builtin.assert:
    that: bcd_device_plugin_api in ['device-plugin', 'dra']
    fail_msg: >-
      Invalid bcd_device_plugin_api or policy.kubernetes.gpuApi {{ bcd_device_plugin_api | to_json }}: use device-plugin
      or dra.
    quiet: true

- name: Check that the cluster has DRA
  bettercompute.bcd._dra_check:
  when: bcd_device_plugin_api == 'dra'
