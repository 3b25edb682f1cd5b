# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
# The later passes are included, because a skipped import would overwrite bcd_converge_status.
- name: Converge the host
  ansible.builtin.import_tasks: main.yml

- name: Reboot, unless that would end running work
  ansible.builtin.reboot:
  when: bcd_converge_status.reboot_now | default(false)

- name: Finish the units that waited
  ansible.builtin.include_tasks: main.yml
  when: bcd_converge_status.converge_again | default(false)

- name: Reboot again, as a setting may need after its new driver
  ansible.builtin.reboot:
  when: bcd_converge_status.reboot_now | default(false)

- name: Finish the units that waited again
  ansible.builtin.include_tasks: main.yml
  when: bcd_converge_status.converge_again | default(false)

- name: Fail a host that is unfinished
  ansible.builtin.fail:
    msg: >-
      {{ bcd_converge_work and 'A reboot would end ' ~ bcd_converge_work ~ '. ' }}{{
      bcd_converge_status.section.message }}
  vars:
    bcd_converge_work: >-
      {{ bcd_converge_status.units | map(attribute='pending') | flatten
         | map(attribute='running_work', default=[]) | flatten | unique | join('; ') }}
  when: bcd_converge_status.converge_again | default(false)
