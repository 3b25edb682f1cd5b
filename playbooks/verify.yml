# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Verifies that the GPUs of every host in bcd_hosts work, with the module gpu_verify. Changes no configuration.
#
# Each bcd_verify_* variable sets the module's option of that name. Requires become. See docs/health.md.
---
- name: Verify the GPUs
  hosts: "{{ lookup('bettercompute.bcd._check_hosts', 'verify') }}"
  gather_facts: false
  tasks:
    - name: Run the verification
      ansible.builtin.import_tasks:
        file: tasks/verify_gpus.yml

    - name: Show the results
      bettercompute.bcd._show:
        host: "{{ inventory_hostname }}"
        msg: >-
          {{ bcd_verify.report | default([]) + [bcd_verify.summary if 'summary' in bcd_verify else bcd_verify.msg] }}

    - name: Summarize all hosts
      run_once: true # noqa: run-once[task] One summary for all hosts, under any strategy.
      vars:
        bcd_results: "{{ ansible_play_hosts_all | map('extract', hostvars) | map(attribute='bcd_verify', default={}) }}"
        bcd_states: "{{ bcd_results | map(attribute='state', default='not checked') }}"
      bettercompute.bcd._show:
        msg: "{{ ansible_play_hosts_all | zip(bcd_states) | map('join', ': ') }}"

    - name: Fail the hosts that did not pass
      bettercompute.bcd._show:
        error: "{{ bcd_verify.msg | default('') }}"
