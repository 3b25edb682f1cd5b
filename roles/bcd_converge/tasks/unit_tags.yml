# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
# Runs when --tags names a unit. Unless the user's own tags also select the role, the action narrows
# bcd_converge_only to the tagged units (see plugins/plugin_utils/roles/tags.py).
- name: Assume that only unit tags select the role
  ansible.builtin.set_fact:
    bcd_converge_is_selected: false
  tags: always

# This task has only the tags that the user gave the role.
- name: Record that other tags select the whole role
  ansible.builtin.set_fact:
    bcd_converge_is_selected: true

- name: Converge the selected units
  ansible.builtin.import_tasks:
    file: converge.yml
  tags: always
