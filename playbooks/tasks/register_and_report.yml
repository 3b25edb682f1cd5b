# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Before ansible-core 2.21, a task can register only one variable.
---
- name: Register the results
  ansible.builtin.set_fact:
    bcd_discovery: "{{ bcd_planned.registered.bcd_discovery }}"
    bcd_plan: "{{ bcd_planned.registered.bcd_plan }}"
    bcd_devices_plan: "{{ bcd_planned.registered.bcd_devices_plan | default(omit) }}"

- name: Write the report
  ansible.builtin.import_tasks:
    file: report.yml
