# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Converges the hosts that bcd_node_specs_base64 has a NodeSpec for, and no others. Each name in it gets a NodeStatus in
# the statistic bcd_node_statuses, which AWX keeps as an artifact of the job (docs/awx.md). --check changes nothing.
---
- name: Check the launch
  hosts: "{{ lookup('bettercompute.bcd._check_hosts', 'node_specs', hosts='localhost') }}"
  connection: local
  gather_facts: false
  become: false
  tasks:
    - name: Return a first status for each host
      bettercompute.bcd._save_status:
        of: launch
      register: bcd_launch

- name: Converge the hosts of the launch
  hosts: "{{ query('bettercompute.bcd._launch_hosts') }}"
  gather_facts: false
  # Ansible runs no further task for an unreachable host, so it would return no status. The last task fails it.
  ignore_unreachable: true
  post_tasks:
    - name: Converge the host and return its status
      block:
        - name: Converge the host
          block:
            - name: Converge the host's configuration
              ansible.builtin.import_role:
                name: bettercompute.bcd.bcd_converge
                rolespec_validate: false
              vars:
                bcd_converge_before_devices: true # so one request has both sections
          always:
            - name: Converge the host's device holds
              ansible.builtin.import_role:
                name: bettercompute.bcd.bcd_devices
                rolespec_validate: false
              when: bcd_converge_status.unreachable is not defined
      always:
        - name: Return the host's status
          bettercompute.bcd._save_status:
            of: node

        - name: Fail an unreachable host
          ansible.builtin.fail:
            msg: The host is unreachable. The earlier task gives the reason.
          when: bcd_converge_status.unreachable is defined or bcd_devices_status.unreachable is defined

- name: Check the names in the launch
  hosts: localhost
  connection: local
  gather_facts: false
  become: false
  tasks:
    - name: Fail for hosts that the inventory lacks
      ansible.builtin.fail:
        msg: "The inventory has no host {{ bcd_launch.unknown | join(', ') }}. Use each host's inventory name."
      when: bcd_launch.unknown | length > 0
