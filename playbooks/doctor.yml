# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Checks every host in bcd_hosts for actual and potential problems, and reports how to fix each. Changes nothing.
#
# Hosts fail only after all are checked. docs/reference/variables.md lists the variables.
---
- name: Diagnose the hosts
  hosts: "{{ lookup('bettercompute.bcd._check_hosts', 'doctor') }}"
  gather_facts: false
  tasks:
    - name: Check the names of the variables
      bettercompute.bcd._check_names:
      check_mode: true # this playbook changes nothing

    - name: Check bcd_doctor_fail_on
      ansible.builtin.assert:
        that:
          - lookup('bettercompute.bcd._check_vars', 'bcd_doctor_fail_on', 'bcd_doctor_capture_dir')
          - bcd_doctor_fail_on | default('failure', true) in ['failure', 'warning', 'never']
        fail_msg: "Invalid bcd_doctor_fail_on '{{ bcd_doctor_fail_on | default }}': use failure, warning or never."
        quiet: true

    - name: Run the checks
      bettercompute.bcd.host_doctor:
        fail_on: never
        expected_rdma_ports: "{{ bcd_verify_expected_rdma_ports | default(omit, true) }}"
        expected_rdma_rate: "{{ bcd_verify_expected_rdma_rate | default(omit, true) }}"
        capture: "{{ bcd_doctor_capture_dir | default('', true) != '' }}"
      register: bcd_doctor

    - name: Save the capture on the controller
      when: bcd_doctor.capture is defined
      delegate_to: localhost
      become: false
      check_mode: false
      diff: false
      vars:
        ansible_become: false
        bcd_captures: "{{ bcd_doctor_capture_dir | expanduser | realpath }}" # a module would start at the playbook
      block:
        - name: Create the directory for captures
          ansible.builtin.file: # noqa: risky-file-permissions It may be the user's own.
            path: "{{ bcd_captures }}"
            state: directory

        - name: Write the capture
          ansible.builtin.copy:
            content: "{{ bcd_doctor.capture }}"
            dest: "{{ bcd_captures }}/{{ inventory_hostname | replace('/', '_') }}.capture.json"
            mode: "0600"

    - name: Show the findings
      bettercompute.bcd._show:
        host: "{{ inventory_hostname }}"
        msg: "{{ bcd_doctor.report }}"

    - name: Summarize all hosts
      run_once: true # noqa: run-once[task] One summary for all hosts, under any strategy.
      vars:
        bcd_results: "{{ ansible_play_hosts_all | map('extract', hostvars) | map(attribute='bcd_doctor', default={}) }}"
        bcd_states: "{{ bcd_results | map(attribute='state', default='not checked') }}"
      bettercompute.bcd._show:
        msg: "{{ ansible_play_hosts_all | zip(bcd_states) | map('join', ': ') }}"

    - name: Fail hosts with findings at or above the threshold
      vars:
        bcd_doctor_levels:
          failure: [failure]
          warning: [failure, warning]
          never: []
        bcd_doctor_problems: >-
          {{ bcd_doctor.findings
             | selectattr('level', 'in', bcd_doctor_levels[bcd_doctor_fail_on | default('failure', true)]) }}
        bcd_doctor_checks: "{{ bcd_doctor_problems | map(attribute='check') }}"
      bettercompute.bcd._show:
        error: >-
          {{ bcd_doctor_checks | zip(bcd_doctor_problems | map(attribute='message')) | map('join', ': ') | join(' ') }}
