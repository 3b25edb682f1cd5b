# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Converges every host in bcd_hosts: first its configuration (role bcd_converge), then its device holds (role
# bcd_devices). The second role runs even if the first fails. --check changes nothing.
#
# With bcd_node_spec_dir or bcd_node_spec_file, each host takes its input from a NodeSpec file, and gets a NodeStatus in
# bcd_node_status_dir (docs/control-planes.md).
#
# Both roles need root. A non-root account can use the helper; otherwise set become in the inventory or pass --become.
---
- name: Converge the hosts
  hosts: "{{ lookup('bettercompute.bcd._check_hosts', 'converge') }}"
  gather_facts: false
  # post_tasks, because with tasks the free and host_pinned strategies walk the rest of the play for every finished host
  # each time they look for work.
  post_tasks:
    - name: Converge the host
      block:
        - name: Converge the host's configuration
          ansible.builtin.import_role:
            name: bettercompute.bcd.bcd_converge
            rolespec_validate: false
          vars:
            bcd_converge_before_devices: true # so it can send their request along, or release holds first
      always:
        - name: Converge the host's device holds
          ansible.builtin.import_role:
            name: bettercompute.bcd.bcd_devices
            rolespec_validate: false
