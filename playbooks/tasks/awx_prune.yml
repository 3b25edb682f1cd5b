# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Removes workflow nodes that vars/awx_objects.yml does not declare. Otherwise a manually added step would run as part
# of a reboot without anyone having approved it.
---
- name: List undeclared workflow nodes
  ansible.builtin.uri:
    url: "{{ bcd_awx_base_url }}/workflow_job_template_nodes/?{{ bcd_awx_query | urlencode }}"
  check_mode: false
  no_log: true
  failed_when: false
  register: bcd_awx_extra_nodes

- name: Check that the nodes were listed
  vars:
    bcd_awx_problem: "{{ bcd_awx_extra_nodes | bettercompute.bcd._awx_problem('list the workflow nodes') }}"
  ansible.builtin.assert:
    that: bcd_awx_problem == ''
    fail_msg: "{{ bcd_awx_problem }}"
    quiet: true

- name: Delete the undeclared nodes
  ansible.builtin.uri:
    url: "{{ bcd_awx_base_url }}/workflow_job_template_nodes/{{ bcd_awx_extra_node.id }}/"
    method: DELETE
    status_code: 204
  loop: "{{ bcd_awx_extra_nodes.json.results }}"
  loop_control:
    loop_var: bcd_awx_extra_node
  when: not ansible_check_mode
  no_log: true
  failed_when: false
  register: bcd_awx_removed

- name: Check that the nodes were deleted
  vars:
    bcd_awx_problem: "{{ bcd_awx_removed | bettercompute.bcd._awx_problem('remove a node of the workflow') }}"
  ansible.builtin.assert:
    that: bcd_awx_problem == ''
    fail_msg: "{{ bcd_awx_problem }}"
    quiet: true
  when: bcd_awx_removed is not skipped

- name: Report the deleted nodes
  bettercompute.bcd._show:
    msg: >-
      {{ bcd_awx_extra_nodes.json.results | map(attribute='identifier') | map('regex_replace', '^', 'Remove node ') }}
  changed_when: true
  when: bcd_awx_extra_nodes.json.results != []
