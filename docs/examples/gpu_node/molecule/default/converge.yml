# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
- name: Converge
  hosts: containers
  gather_facts: false
  module_defaults:
    group/bettercompute.bcd.units:
      target: image # write the configuration, and leave the running kernel alone
  tasks:
    - name: Apply the role
      ansible.builtin.include_role:
        name: "{{ lookup('ansible.builtin.env', 'MOLECULE_PROJECT_DIRECTORY') }}"
      vars:
        gpu_node_manage_gpus: false # the image has no kernel to build a driver for
