# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
- name: Check the names of the variables
  bettercompute.bcd._check_names:

- name: Check the variables
  ansible.builtin.assert:
    that: lookup('bettercompute.bcd._check_vars', 'bcd_program_python', role='bcd_config')
    quiet: true

- name: Refuse a private key among the authorized keys
  ansible.builtin.fail:
    msg: bcd_config_authorized_keys contains a private key. Give the text of the public key instead.
  when: bcd_config_keys | select('search', 'PRIVATE KEY') | list != []

# Every line that sshd accepts, except a comment, has a space between the key's type and its data.
- name: Refuse a file name among the authorized keys
  ansible.builtin.fail:
    msg: >-
      bcd_config_authorized_keys has an entry that is not a public key. Give the key's text, not its path, for example
      with lookup('file', '~/.ssh/id_ed25519.pub').
  when: bcd_config_keys | select('match', '[^#]\S*$') | list != []

# A join record is verified before any of it is written, so cryptography is installed first. Installing a package does
# not change the host's identity.
- name: Ensure cryptography is installed for the new pins
  ansible.builtin.include_tasks:
    file: cryptography.yml
  when: bcd_config_signs

- name: Configure /etc/bcd/config.toml
  bettercompute.bcd.host_config:
    allowed_clusters: "{{ bcd_config_allowed_clusters | default(omit) }}"
    allowed_sysctls: "{{ bcd_config_allowed_sysctls | default(omit) }}"
    allowed_sources: "{{ bcd_config_allowed_sources | default(omit) }}"
    allowed_kernel_arguments: "{{ bcd_config_allowed_kernel_arguments | default(omit) }}"
    proxy: "{{ bcd_config_proxy | default(omit) }}"
    no_proxy: "{{ bcd_config_no_proxy | default(omit) }}"
    metrics_directory: "{{ bcd_config_metrics_directory | default(omit) }}"
    allow_non_cdi: "{{ bcd_config_allow_non_cdi | default(omit) }}"
    env_file_group: "{{ bcd_config_env_file_group | default(omit) }}"
    condition_events: "{{ bcd_config_condition_events | default(omit) }}"
    kubelet:
      kubeconfig: "{{ bcd_config_kubelet_kubeconfig | default(omit) }}"
      node_name: "{{ bcd_config_kubelet_node_name | default(omit) }}"
      root_dir: "{{ bcd_config_kubelet_root_dir | default(omit) }}"
      runtime_socket: "{{ bcd_config_kubelet_runtime_socket | default(omit) }}"
    health: "{{ bcd_config_health | default(omit) }}"
    host_units: "{{ bcd_config_host_units | default(omit) }}"
    command_roots: "{{ bcd_config_command_roots | default(omit) }}"
    join_pin: "{{ bcd_config_join_pin | default(omit) }}"
    join_record: "{{ bcd_config_join_record | default(omit) }}"
    signing_key: "{{ bcd_config_signing_key | default(omit) }}"
  vars:
    bcd_variable_prefix: bcd_config_
  register: bcd_config_status

- name: Ensure cryptography is installed for the existing pins
  ansible.builtin.include_tasks:
    file: cryptography.yml
  when:
    - not bcd_config_signs
    - bcd_config_status.pins is defined # undefined for a non-root account in check mode
    - bcd_config_status.pins.command_roots != [] or bcd_config_status.pins.join_pin != ''

- name: Set up the bcd account
  ansible.builtin.include_tasks:
    file: account.yml
