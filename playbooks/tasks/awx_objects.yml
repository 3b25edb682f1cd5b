# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Looks up the objects in bcd_awx_level, creates the missing ones, updates those that differ, and adds their IDs to
# bcd_awx_ids. The API calls carry the token in a header, so they use no_log and separate tasks report the outcome.
---
- name: Look up the objects
  ansible.builtin.uri:
    url: "{{ bcd_awx_base_url }}{{ bcd_awx_call.path }}"
  loop: "{{ (bcd_awx_level | bettercompute.bcd._awx_step(bcd_awx_ids)).looks }}"
  loop_control:
    loop_var: bcd_awx_call
  check_mode: false
  no_log: true
  failed_when: false
  register: bcd_awx_lookups

- name: Check the lookups
  vars:
    bcd_awx_problem: "{{ bcd_awx_lookups | bettercompute.bcd._awx_problem }}"
  ansible.builtin.assert: &stop
    that: bcd_awx_problem == ''
    fail_msg: "{{ bcd_awx_problem }}"
    quiet: true

- name: Create missing objects
  ansible.builtin.uri:
    url: "{{ bcd_awx_base_url }}{{ bcd_awx_call.path }}"
    method: POST
    body: "{{ bcd_awx_call.body }}"
    status_code: [200, 201]
  loop: "{{ (bcd_awx_level | bettercompute.bcd._awx_step(bcd_awx_ids, bcd_awx_lookups)).creations }}"
  loop_control:
    loop_var: bcd_awx_call
  when: not ansible_check_mode
  no_log: true
  failed_when: false
  register: bcd_awx_created

- name: Check that the objects were created
  vars:
    bcd_awx_problem: "{{ bcd_awx_created | bettercompute.bcd._awx_problem }}"
  ansible.builtin.assert: *stop

- name: Read the surveys
  ansible.builtin.uri:
    url: "{{ bcd_awx_base_url }}{{ bcd_awx_call.path }}"
  loop: "{{ (bcd_awx_level | bettercompute.bcd._awx_step(bcd_awx_ids, bcd_awx_lookups, bcd_awx_created)).surveys }}"
  loop_control:
    loop_var: bcd_awx_call
  check_mode: false
  no_log: true
  failed_when: false
  register: bcd_awx_surveys

- name: Check that the surveys were read
  vars:
    bcd_awx_problem: "{{ bcd_awx_surveys | bettercompute.bcd._awx_problem }}"
  ansible.builtin.assert: *stop

- name: Compute the updates
  ansible.builtin.set_fact:
    bcd_awx_found: >-
      {{ bcd_awx_level | bettercompute.bcd._awx_step(bcd_awx_ids, bcd_awx_lookups, bcd_awx_created, bcd_awx_surveys) }}
  no_log: true

- name: Update the objects
  ansible.builtin.uri:
    url: "{{ bcd_awx_base_url }}{{ bcd_awx_call.path }}"
    method: "{{ bcd_awx_call.method }}"
    body: "{{ bcd_awx_call.body }}"
    status_code: [200, 201, 204]
  loop: "{{ bcd_awx_found.calls }}"
  loop_control:
    loop_var: bcd_awx_call
  when: not ansible_check_mode
  no_log: true
  failed_when: false
  register: bcd_awx_sent

- name: Check that the objects were updated
  vars:
    bcd_awx_problem: "{{ bcd_awx_sent | bettercompute.bcd._awx_problem }}"
  ansible.builtin.assert: *stop

- name: Report the changes
  bettercompute.bcd._show:
    msg: "{{ bcd_awx_found.says }}"
  changed_when: true
  when: bcd_awx_found.says != []

- name: Store the object IDs
  ansible.builtin.set_fact:
    bcd_awx_ids: "{{ bcd_awx_ids | combine(bcd_awx_found.numbers) }}"

- name: Wait for the project sync
  ansible.builtin.include_tasks: awx_wait.yml
  when: bcd_awx_found.numbers.project | default(0) != 0
