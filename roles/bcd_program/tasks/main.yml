# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
- name: Check the names of the variables
  bettercompute.bcd._check_names:

- name: Create the program directory
  ansible.builtin.file:
    path: /usr/lib/bcd
    state: directory
    owner: root
    group: root
    mode: "0755"

# A diff of a zip archive is not readable, so none is shown.
- name: Copy the program
  ansible.builtin.copy:
    src: "{{ lookup('bettercompute.bcd._program').path }}"
    dest: /usr/lib/bcd/bcd.pyz
    owner: root
    group: root
    mode: "0644"
  diff: false
  register: bcd_program_zip

# In check mode a new or changed archive is not copied, so its installer cannot run.
- name: Run the installer
  block:
    - name: Install the program
      ansible.builtin.command:
        argv: "{{ bcd_program_words + (['--check'] if ansible_check_mode else []) }}"
      vars:
        bcd_program_words: ["{{ bcd_program_python }}", -I, /usr/lib/bcd/bcd.pyz, install, --json]
      check_mode: false
      when: not (ansible_check_mode and bcd_program_zip is changed)
      register: bcd_program_installed
      changed_when: bcd_program_installed.rc == 0 and (bcd_program_installed.stdout | from_json).changed
  rescue:
    - name: Report the installer's error
      ansible.builtin.fail:
        msg: >-
          {{ (ansible_failed_result.stdout | from_json).msg if ansible_failed_result.stdout | default('') is match('{')
             else ansible_failed_result.stderr | default('', true) | trim | default(ansible_failed_result.msg, true) }}
