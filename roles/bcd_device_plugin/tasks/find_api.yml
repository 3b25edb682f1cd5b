# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
# The bcd_device_plugin_api that a pool's policy.kubernetes.gpuApi sets reads this fact. A user's own does not.
- name: Read the installed service
  ansible.builtin.slurp:
    src: "{{ bcd_device_plugin_unit }}"
  register: bcd_device_plugin_installed
  failed_when: false
- name: Record its API
  ansible.builtin.set_fact:
    bcd_device_plugin_installed_api: >-
      {{ '' if bcd_device_plugin_installed.content is undefined
         else 'dra' if '--api=dra' in bcd_device_plugin_installed.content | b64decode else 'device-plugin' }}
- name: Report an API that only the policy names
  ansible.builtin.debug:
    msg: "{{ bcd_device_plugin_api_warning | bettercompute.bcd._warn }}"
  vars:
    bcd_device_plugin_api_warning: >-
      policy.kubernetes.gpuApi does not switch an installed device plugin. To switch it to DRA, set
      bcd_device_plugin_api to dra for the host or in group_vars.
  when:
    - bcd_device_plugin_installed_api == 'device-plugin'
    - bcd_device_plugin_api == 'device-plugin'
    - bcd_device_plugin_policy_api | default('') == 'dra'
