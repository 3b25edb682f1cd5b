# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
- name: Find the helper's unit files
  ansible.builtin.stat:
    path: "{{ bcd_helper_folder }}/{{ item }}"
  loop: "{{ bcd_helper_units }}"
  register: bcd_helper_there

- name: Disable the helper
  bettercompute.bcd._unit_files:
    units: "{{ bcd_helper_units }}"
    state: disabled
  when: bcd_helper_there.results[0].stat.exists

# The socket is stopped first, because it would start the service again.
- name: Stop the helper
  ansible.builtin.systemd_service:
    name: "{{ item.item }}"
    state: stopped
  loop: "{{ bcd_helper_there.results | selectattr('stat.exists') }}"
  loop_control:
    label: "{{ item.item }}"

- name: Remove the helper's unit files
  ansible.builtin.file:
    path: "{{ bcd_helper_folder }}/{{ item }}"
    state: absent
  loop: "{{ bcd_helper_units }}"

- name: Reload systemd
  bettercompute.bcd._unit_files:
    units: "{{ bcd_helper_units }}"
    state: removed
  when: bcd_helper_there.results | selectattr('stat.exists') | list != []
