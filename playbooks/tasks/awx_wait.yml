# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Waits up to bcd_awx.wait seconds for AWX to sync the project. AWX syncs a project automatically when it is new or its
# source has changed. If the last sync failed or lacks a playbook, these tasks request another.
---
- name: Read the project and its playbooks
  ansible.builtin.uri:
    url: "{{ bcd_awx_base_url }}/projects/{{ bcd_awx_ids.project }}/{{ bcd_awx_subpath }}"
  loop: ["", "playbooks/"]
  loop_control:
    loop_var: bcd_awx_subpath
  check_mode: false
  no_log: true
  failed_when: false
  register: bcd_awx_before

- name: Report that the project needs a sync
  bettercompute.bcd._show:
    msg: ["Sync project \"{{ bcd_awx_before.results[0].json.name | default('') }}\""]
  changed_when: true
  when: bcd_awx_stale

- name: Start a project sync
  ansible.builtin.uri:
    url: "{{ bcd_awx_base_url }}/projects/{{ bcd_awx_ids.project }}/update/"
    method: POST
    status_code: 202
  when: bcd_awx_stale and not ansible_check_mode
  no_log: true
  failed_when: false
  register: bcd_awx_sync

- name: Check that the sync started
  vars:
    bcd_awx_problem: "{{ bcd_awx_sync | bettercompute.bcd._awx_problem('sync the project') }}"
  ansible.builtin.assert:
    that: bcd_awx_problem == ''
    fail_msg: "{{ bcd_awx_problem }}"
    quiet: true

- name: Poll the project until its sync ends
  ansible.builtin.uri:
    url: "{{ bcd_awx_base_url }}/projects/{{ bcd_awx_ids.project }}/"
  check_mode: false
  no_log: true
  failed_when: false
  register: bcd_awx_project
  until: bcd_awx_project.json.status | default('') not in ['new', 'pending', 'waiting', 'running', 'never updated']
  retries: "{{ ((bcd_awx.wait | int) / (bcd_awx_poll_seconds | int)) | round(0, 'ceil') | int }}"
  delay: "{{ bcd_awx_poll_seconds }}"

- name: Check that the sync succeeded
  vars:
    bcd_awx_status: "{{ bcd_awx_project.json.status | default('unknown') }}"
    bcd_awx_last: "{{ (bcd_awx_project.json.summary_fields | default({})).last_job | default({}) }}"
  ansible.builtin.assert:
    that: bcd_awx_status == 'successful'
    fail_msg: >-
      {{ bcd_awx_project | bettercompute.bcd._awx_problem('read the project')
         or 'AWX did not sync the project from '
         ~ bcd_awx_project.json.scm_url | regex_replace('//[^/@]*@', '//')
         ~ '. Its status is ' ~ bcd_awx_status ~ '. Check the output of its last sync'
         ~ (' (job ' ~ bcd_awx_last.id ~ ')' if bcd_awx_last.id is defined else '')
         ~ ', bcd_awx_project_url, bcd_awx_project_branch and bcd_awx_project_credential, then run again.' }}
    quiet: true
  when: not (bcd_awx_stale and ansible_check_mode)

- name: Read the playbooks of the synced project
  ansible.builtin.uri:
    url: "{{ bcd_awx_base_url }}/projects/{{ bcd_awx_ids.project }}/playbooks/"
  when: bcd_awx_project.json.status | default('') == 'successful'
  check_mode: false
  no_log: true
  failed_when: false # then no template is left out, and AWX refuses those that it must
  register: bcd_awx_synced

- name: Name the templates that are left out
  bettercompute.bcd._show:
    msg: >-
      The project has no {{ bcd_awx_unavailable | map(attribute='fields.playbook') | join(' or ') }}. To get a template
      for each, copy them from docs/awx-project, sync the project and run again.
  when: bcd_awx_unavailable != []
