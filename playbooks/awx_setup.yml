# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Creates the AWX (or automation controller) objects that run a fleet: project, inventory, job templates with surveys,
# the reboot workflow and the nightly plan. Objects that match are left alone, and manual changes are reverted. --check
# reports the changes without making them.
#
# See docs/awx.md. vars/awx_objects.yml declares the objects. docs/reference/variables.md lists the variables.
---
- name: Set up the fleet in AWX
  hosts: localhost
  connection: local
  gather_facts: false
  become: false
  vars:
    ansible_python_interpreter: "{{ ansible_playbook_python }}" # even if the inventory defines localhost
  tasks:
    - name: Check the names of the variables
      bettercompute.bcd._check_names:

    - name: Check the variables
      ansible.builtin.assert:
        that: >-
          lookup('bettercompute.bcd._check_vars',
                 booleans=['bcd_awx_validate_certs', 'bcd_awx_become', 'bcd_awx_drift_enabled', 'bcd_awx_rollout',
                           'bcd_awx_node_specs'],
                 *query('ansible.builtin.varnames', '^bcd_awx_'))
        quiet: true

    # vars_files would be read again for each of about a hundred tasks.
    - name: Load the object definitions
      ansible.builtin.include_vars: "{{ bcd_awx_file }}"
      loop:
        - vars/awx_settings.yml
        - vars/awx_surveys.yml
        - vars/awx_objects.yml
      loop_control:
        loop_var: bcd_awx_file

    - name: Apply the object definitions
      module_defaults:
        ansible.builtin.uri:
          headers: "{{ bcd_awx_headers }}"
          url_username: "{{ bcd_awx_login.username }}"
          url_password: "{{ bcd_awx_login.password }}"
          force_basic_auth: true
          # The user's .netrc would override the token.
          use_netrc: false
          # Ansible would forward the token to the target of a redirect.
          follow_redirects: none
          validate_certs: "{{ bcd_awx.validate_certs }}"
          body_format: json
          timeout: 60
      block:
        - name: Check the required variables
          ansible.builtin.assert:
            that: bcd_awx_missing == []
            fail_msg: "awx_setup needs {{ bcd_awx_missing | join(', ') }}. Set each with -e or in the environment."
            quiet: true

        - name: Refuse to send credentials unencrypted
          ansible.builtin.assert:
            that: >-
              bcd_awx.url is match('https://') or bcd_awx.url is match(bcd_awx_loopback) or not bcd_awx.validate_certs
            fail_msg: >-
              awx_setup does not send a token or a password to {{ bcd_awx.url | regex_replace('//[^/@]*@', '//') }} in
              clear text. Use an https:// address, or set bcd_awx_validate_certs=false on a trusted network.
            quiet: true

        # Store the values as facts, so that their templates are rendered once instead of in every task.
        - name: Render the settings
          ansible.builtin.set_fact:
            bcd_awx_ids: "{{ bcd_awx_undeclared }}"
            bcd_awx_table: "{{ bcd_awx_levels }}"
            bcd_awx_base_url: "{{ bcd_awx_root }}"
          no_log: true # The project URL and the extra variables can hold secrets.

        - name: Create or update the objects
          ansible.builtin.include_tasks: tasks/awx_objects.yml
          loop: "{{ bcd_awx_table }}"
          vars:
            bcd_awx_level: "{{ bcd_awx_declared | reject('in', bcd_awx_unavailable) }}"
          loop_control:
            loop_var: bcd_awx_declared
            label: "{{ bcd_awx_declared | map(attribute='id') | join(', ') }}"

        - name: Remove undeclared workflow nodes
          ansible.builtin.include_tasks: tasks/awx_prune.yml
          when: bcd_awx_ids.workflow != 0
