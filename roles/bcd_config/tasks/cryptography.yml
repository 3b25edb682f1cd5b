# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
- name: Check for the cryptography library
  ansible.builtin.command:
    argv: ["{{ bcd_config_python }}", -I, -c, import cryptography.hazmat.primitives.asymmetric.ed25519]
  changed_when: false
  failed_when: false
  check_mode: false
  register: bcd_config_verifies

- name: Install and verify cryptography
  when: bcd_config_verifies.rc != 0
  environment:
    NEEDRESTART_SUSPEND: "1"  # the installation must restart no other service
  block:
    - name: Install cryptography
      ansible.builtin.package:
        name: "{{ bcd_config_cryptography_package }}"
        state: present
      # Ansible puts a task's environment on the command line, so a proxy with a login is left out.
      environment: >-
        {{ {'http_proxy': bcd_config_proxy, 'https_proxy': bcd_config_proxy,
            'no_proxy': [bcd_config_no_proxy | default([])] | flatten | join(',')}
           if bcd_config_proxy | default('') and '@' not in bcd_config_proxy else {} }}

    - name: Check for the cryptography library again
      ansible.builtin.command:
        argv: "{{ bcd_config_verifies.cmd }}"
      changed_when: false
      failed_when: false
      register: bcd_config_verifies_now

    - name: Fail if cryptography is still missing
      ansible.builtin.assert:
        that: ansible_check_mode or bcd_config_verifies_now.rc == 0
        fail_msg: >-
          {{ bcd_config_python }} cannot import cryptography after installing {{ bcd_config_cryptography_package }}.
          Set bcd_config_cryptography_package to the package for this Python, or set bcd_program_python to a Python
          that has the library.
        quiet: true
  rescue:
    - name: Report the missing library
      ansible.builtin.fail:
        msg: >-
          This host's pins require the cryptography library to verify signatures. Install it for
          {{ bcd_config_python }} and retry. The installation failed: {{ ansible_failed_result.msg }}
