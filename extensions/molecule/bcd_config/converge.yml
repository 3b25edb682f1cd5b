# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
- name: Converge
  hosts: containers
  gather_facts: false
  tasks:
    - name: Apply the role
      ansible.builtin.import_role:
        name: bettercompute.bcd.bcd_config
      vars:
        bcd_config_command_roots: [0f1e2d3c4b5a69788796a5b4c3d2e1f00f1e2d3c4b5a69788796a5b4c3d2e1f0]
        bcd_config_authorized_keys: [ssh-ed25519 AAAA unused]
        bcd_config_members: [daemon]
