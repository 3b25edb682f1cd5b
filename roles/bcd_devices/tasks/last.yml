# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
# The role as the last thing of the playbook converge, where to hold nothing is to cost no task. Where hosts keep step,
# the play ends for all. Elsewhere some have not even begun, and each leaves alone: the role, where Ansible can do that,
# since it searches the list of those that left a play once for every host of it, whenever it gathers variables.
- name: End without devices to hold
  ansible.builtin.import_tasks:
    file: >-
      {{ 'end_play.yml' if lookup('ansible.builtin.config', 'DEFAULT_STRATEGY') is search('linear')
         else 'end_role.yml' if (ansible_version.major, ansible_version.minor) >= (2, 18) else 'end_host.yml' }}

- name: Hold the host's devices
  ansible.builtin.import_tasks:
    file: main.yml
