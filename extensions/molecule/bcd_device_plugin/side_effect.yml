# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
- name: Remove
  hosts: containers
  gather_facts: false
  tasks:
    - name: Remove the device plugin
      ansible.builtin.import_role:
        name: bettercompute.bcd.bcd_device_plugin
      vars:
        bcd_device_plugin_state: absent
