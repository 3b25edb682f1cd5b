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
        name: bettercompute.bcd.bcd_agent

    - name: Apply a section for the agent to maintain
      bettercompute.bcd.host_section:
        units:
          sysctl: {net.ipv4.tcp_fin_timeout: 7}
