# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
- name: Converge the host, or the units that --tags names
  ansible.builtin.import_tasks:
    file: "{{ 'unit_tags' if ansible_run_tags | bettercompute.bcd._unit_tags else 'converge' }}.yml"
  vars:
    # Ansible's check of the role's arguments lacks this variable. Only that check may read units before discovery.
    bcd_converge_started: true
