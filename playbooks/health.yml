# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Checks the health of the GPUs of every host in bcd_hosts, and shows each finding with its verdict. The findings are
# saved on the host, whose passes repeat the check from then on.
#
# Sick hosts fail after all hosts are checked. docs/reference/variables.md lists the variables.
#
# Of the sick hosts of a pool (bcd_pool), only as many cordon themselves as the health setting max_cordons allows.
---
- name: Check the health of the GPUs
  hosts: "{{ lookup('bettercompute.bcd._check_hosts', 'health') }}"
  gather_facts: false
  tasks:
    - name: Check the variables
      ansible.builtin.assert:
        that:
          - lookup('bettercompute.bcd._check_vars', 'bcd_health_fail_on', 'bcd_health_clear',
                   'bcd_health_expected_gpus')
          - bcd_health_fail_on | default('reset', true) in ['reset', 'reboot', 'replace', 'never']
        fail_msg: >-
          Invalid bcd_health_fail_on '{{ bcd_health_fail_on | default }}': use reset, reboot, replace or never.
        quiet: true

    - name: Find the hosts that would cordon themselves
      bettercompute.bcd.gpu_health:
        clear: "{{ bcd_health_clear | default([], true) }}"
        expected_gpus: "{{ bcd_health_expected_gpus | default(omit) }}"
        may_cordon: true
      vars:
        bcd_variable_prefix: bcd_health_
      check_mode: true
      register: bcd_health_due
      changed_when: false
      failed_when: false # the check itself reports the error

    - name: Keep the cordons of each pool within its cap
      run_once: true # noqa: run-once[task] One decision for all hosts.
      ansible.builtin.set_fact:
        bcd_health_capped: >-
          {{ ansible_play_hosts | bettercompute.bcd._capped_hosts(
             hostvars, query('ansible.builtin.inventory_hostnames', *[bcd_hosts | default('all')] | flatten)) }}

    - name: Check the GPUs
      bettercompute.bcd.gpu_health:
        may_cordon: "{{ inventory_hostname not in bcd_health_capped }}"
        clear: "{{ bcd_health_clear | default([], true) }}"
        expected_gpus: "{{ bcd_health_expected_gpus | default(omit) }}"
        fail_on: "{{ bcd_health_fail_on | default('reset', true) }}"
      vars:
        bcd_variable_prefix: bcd_health_
      register: bcd_health
      failed_when: false # the last task fails the host, after the summary

    - name: Show the findings
      bettercompute.bcd._show:
        host: "{{ inventory_hostname }}"
        msg: "{{ bcd_health.report | default(bcd_health.msg) }}"

    - name: Summarize all hosts
      run_once: true # noqa: run-once[task] One summary for all hosts, under any strategy.
      vars:
        bcd_results: "{{ ansible_play_hosts_all | map('extract', hostvars) | map(attribute='bcd_health', default={}) }}"
        bcd_states: "{{ bcd_results | map(attribute='report', default=['not checked']) | map('first') }}"
      bettercompute.bcd._show:
        msg: "{{ ansible_play_hosts_all | zip(bcd_states) | map('join', ': ') }}"

    - name: Fail hosts that are sick or could not be checked
      bettercompute.bcd._show:
        error: "{{ bcd_health.msg | default('') }}"
