# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Enrolls every host in bcd_hosts. Writes the host configuration with its trusted signers, creates the bcd account, and
# installs the helper (a privileged service for non-root accounts) and the agent (which keeps the host converged without
# a controller).
#
# Takes the variables of the roles bcd_config, bcd_helper and bcd_agent; settings that are not given keep their current
# values. Set bcd_enroll_helper or bcd_enroll_agent to false to skip that service. If a join record fails verification,
# the host fails before its configuration is written.
#
# Also applies the role bcd_device_plugin to hosts that have bcd_device_plugin_state, which a FleetConfig's
# policy.kubernetes.gpu sets.
#
# Requires become even if the helper is already running, because only root may change the trusted signers.
---
- name: Enroll the hosts
  hosts: "{{ bcd_hosts | default('all') if lookup('bettercompute.bcd._check_hosts') }}"
  gather_facts: false
  tasks:
    - name: Check the variables
      ansible.builtin.assert:
        that: >-
          lookup('bettercompute.bcd.check_vars', 'bcd_helper_state', 'bcd_agent_state', 'bcd_device_plugin_state',
                 role='bcd_config', booleans=['bcd_enroll_helper', 'bcd_enroll_agent'])
        quiet: true

    - name: Write the host configuration
      ansible.builtin.import_role:
        name: bettercompute.bcd.bcd_config

    - name: Set up the helper
      ansible.builtin.include_role:
        name: bettercompute.bcd.bcd_helper
      when: bcd_enroll_helper | default(true) | bool

    - name: Set up the agent
      ansible.builtin.include_role:
        name: bettercompute.bcd.bcd_agent
      when: bcd_enroll_agent | default(true) | bool

    - name: Set up the device plugin
      ansible.builtin.include_role:
        name: bettercompute.bcd.bcd_device_plugin
      when: bcd_device_plugin_state is defined
