# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
# The password "*" allows keys only; sshd without PAM refuses the default, "!", as a locked account. The user module
# cannot set it: ansible-core 2.22 would take it for a secret, and hide every * in the rest of the output.
- name: Create the bcd account
  ansible.builtin.shell: >-
    getent passwd bcd || PATH="$PATH:/usr/sbin:/sbin"
    useradd --system --gid bcd --password '*' --no-create-home --home-dir {{ bcd_config_home | quote }} bcd
  when: not ansible_check_mode # the next task predicts the account
  register: bcd_config_account
  changed_when: bcd_config_account.stdout == ''

# Root owns the home directory and the authorized keys, so the account can neither authorize other keys nor make root
# write through a symlink. The account owns only ~/.ansible.
- name: Configure the bcd account
  ansible.builtin.user:
    name: bcd
    group: bcd
    system: true
    home: "{{ bcd_config_home }}"
    create_home: false
    shell: "{{ bcd_config_shell if bcd_config_says_keys else omit }}"
    comment: logs in without root, and has bcd helper for it

- name: Enable SSH login
  when: bcd_config_has_keys
  block:
    - name: Create the home directory
      ansible.builtin.file:
        path: "{{ item.path }}"
        state: directory
        owner: "{{ item.owner }}"
        group: bcd
        mode: "{{ item.mode }}"
        follow: false
      loop:
        - {path: "{{ bcd_config_home }}", owner: root, mode: "0750"}
        - {path: "{{ bcd_config_home }}/.ssh", owner: root, mode: "0750"}
        - {path: "{{ bcd_config_home }}/.ansible", owner: bcd, mode: "0700"}
      loop_control:
        label: "{{ item.path }}"
      register: bcd_config_homes

    - name: Write the authorized keys
      ansible.builtin.copy:
        content: "{{ bcd_config_keys | join('\n') }}\n"
        dest: "{{ bcd_config_home }}/.ssh/authorized_keys"
        owner: root
        group: bcd
        mode: "0640"
        follow: false
      when: not (ansible_check_mode and bcd_config_homes is changed)

- name: Remove the authorized keys
  ansible.builtin.file:
    path: "{{ bcd_config_home }}/.ssh/authorized_keys"
    state: absent
  when: bcd_config_says_keys and not bcd_config_has_keys

- name: Give other accounts access to the helper
  when: bcd_config_accounts != []
  block:
    - name: Check that the accounts exist
      ansible.builtin.getent:
        database: passwd
        key: "{{ item }}"
      loop: "{{ bcd_config_accounts }}"

    - name: Look up the bcd group
      ansible.builtin.getent:
        database: group
        key: bcd
        fail_key: false

    - name: Add the accounts to the bcd group
      ansible.builtin.user:
        name: "{{ item }}"
        groups: [bcd]
        append: true
      loop: "{{ bcd_config_accounts }}"
      when: ansible_facts.getent_group.bcd is not none
