# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Enrolls every host in bcd_hosts. Writes the host configuration with its trusted signers, creates the bcd account, and
# installs the helper (a privileged service for non-root accounts) and the agent (which keeps the host converged without
# a controller).
#
# Takes the variables of the roles bcd_config, bcd_helper and bcd_agent; settings that are not given keep their current
# values. A host gets the helper only for an authorized key, a member or a pin, and one that has it is upgraded. Set
# bcd_enroll_helper or bcd_enroll_agent to true or false to set up or skip that service. If a join record fails
# verification, the host fails before its configuration is written.
#
# Also applies the role bcd_device_plugin to hosts that have bcd_device_plugin_state, which a FleetConfig's
# policy.kubernetes.gpu sets. The policy alone never switches an installed plugin to DRA.
#
# Requires become even if the helper is already running, because only root may change the trusted signers.
---
- name: Enroll the hosts
  hosts: "{{ lookup('bettercompute.bcd._check_hosts', 'enroll') }}"
  gather_facts: false
  tasks:
    - name: Check the variables
      ansible.builtin.assert:
        that: >-
          lookup('bettercompute.bcd._check_vars', 'bcd_helper_state', 'bcd_agent_state', 'bcd_device_plugin_state',
                 role='bcd_config', booleans=['bcd_enroll_helper', 'bcd_enroll_agent'])
        quiet: true

    - name: Check how pods will request GPUs
      when: bcd_device_plugin_api is defined and bcd_device_plugin_state | default('absent') != 'absent'
      block:
        - name: Find the API of an installed device plugin
          ansible.builtin.include_role:
            name: bettercompute.bcd.bcd_device_plugin
            tasks_from: find_api.yml
        - name: Check the API
          ansible.builtin.include_role:
            name: bettercompute.bcd.bcd_device_plugin
            tasks_from: check_api.yml

    - name: Write the host configuration
      ansible.builtin.import_role:
        name: bettercompute.bcd.bcd_config

    - name: Find the helper
      ansible.builtin.stat:
        path: /etc/systemd/system/bcd-helper.socket
      register: bcd_enroll_socket
      when: bcd_enroll_helper is undefined

    - name: Set up the helper
      ansible.builtin.include_role:
        name: bettercompute.bcd.bcd_helper
      when: lookup('bettercompute.bcd._needs_helper', config=bcd_config_status, socket=bcd_enroll_socket)

    - name: Set up the agent
      ansible.builtin.include_role:
        name: bettercompute.bcd.bcd_agent
      when: bcd_enroll_agent | default(true) | bool

    - name: Set up the device plugin
      ansible.builtin.include_role:
        name: bettercompute.bcd.bcd_device_plugin
      when: bcd_device_plugin_state is defined
