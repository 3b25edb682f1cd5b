# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Takes one host through its reboot. The outcome, success or failure, is stored in the fact bcd_reboot_outcome, from
# which later waves compute the disruption budget.
---
- name: Process the host
  block:
    - name: Recheck the host
      when: bcd_action == 'reboot'
      ansible.builtin.include_tasks:
        file: recheck.yml

    - name: Drain the host's Slurm node, then recheck the host because that may take hours
      when: bcd_is_slurm_node and bcd_action == 'reboot'
      ansible.builtin.include_tasks:
        file: "{{ bcd_task_file }}"
      loop: [drain_slurm.yml, recheck.yml]
      loop_control:
        loop_var: bcd_task_file

    - name: Cordon the host's Node
      when:
        - bcd_is_member
        - bcd_action == 'reboot'
        - bcd_reboot_cordon | default(true) | bool or bcd_reboot_drain | default(false) | bool
      ansible.builtin.include_tasks:
        file: cordon.yml

    - name: Reboot the host
      when: bcd_action == 'reboot'
      ansible.builtin.include_tasks:
        file: reboot_and_wait.yml

    - name: Verify the reboot
      when: bcd_action != 'release'
      ansible.builtin.include_tasks:
        file: verify.yml

    - name: Uncordon the host's Node
      when: bcd_is_member or bcd_is_slurm_node
      ansible.builtin.include_tasks:
        file: uncordon.yml

    - name: Record the outcome
      vars:
        bcd_lost_pods: >-
          {{ bcd_uncordoned.rejected_pods | default([], true)
             | reject('in', bcd_cordoned.rejected_pods | default([], true)) | list if bcd_action != 'release' else [] }}
        bcd_lost_message: >-
          The host rebooted, but its kubelet failed {{ bcd_lost_pods | join(', ') }} with UnexpectedAdmissionError,
          because a device plugin was not ready. Delete or recreate those pods, and set bcd_reboot_drain=true.
      ansible.builtin.set_fact:
        bcd_reboot_outcome:
          state: "{{ 'failed' if bcd_lost_pods else 'stuck' if bcd_stuck_message else 'done' }}"
          reason: "{{ [bcd_lost_message if bcd_lost_pods else '', bcd_stuck_message] | select | join(' ') }}"
          away: "{{ bcd_stuck_message != '' or bcd_stays_out }}"
  rescue:
    - name: Record the failure or skip
      vars:
        bcd_error: "{{ ansible_failed_result.msg | default('The task failed without a message.') }}"
        bcd_node_unknown: >-
          {{ bcd_cordoned is failed or bcd_cordoned is unreachable or bcd_cordoned.pending is not defined }}
        bcd_waits: "{{ bcd_cordoned.pending | default([]) | map(attribute='reason') }}"
        bcd_has_cordon: "{{ bcd_cordoned.cordoned_by | default('', true) == 'us' }}"
        bcd_is_skipped: >-
          {{ bcd_node_unknown or bcd_waits != [] or bcd_slurm_drained is failed
          or bcd_slurm_drained.pending | default(none) != [] }}
        bcd_has_drain: >-
          {{ bcd_slurm_drained.drained_by | default('') == 'us' and not (bcd_is_skipped or bcd_recheck.reason) }}
      ansible.builtin.set_fact:
        bcd_reboot_outcome:
          state: >-
            {{ bcd_recheck.state if bcd_recheck.reason else 'refused' if bcd_cannot_cordon
            else 'left out' if bcd_is_skipped else 'failed' }}
          reason: >-
            {{ (bcd_recheck.reason or bcd_error) | string | regex_replace('(?<![.?!])$', '.') }}{{ ' Node '
            ~ bcd_cordoned.node ~ ' stays cordoned until a run verifies the host.' if bcd_has_cordon else '' }}{{
            ' Its Slurm node stays drained until a run verifies the host.' if bcd_has_drain else '' }}
          away: >-
            {{ bcd_recheck.away or bcd_stuck_message != '' or bcd_stays_out if bcd_recheck.reason
            else not bcd_is_skipped or bcd_node_unknown or 'NotReady' in bcd_waits
            or bcd_cordoned.cordoned_by is not none }}

    - name: Resume the Slurm node of a host that could not be drained
      when: bcd_is_slurm_node and bcd_reboot_outcome.state in ['left out', 'refused'] and not bcd_recheck.reason
      block:
        - name: Resume the Slurm node
          ansible.builtin.include_tasks:
            file: uncordon.yml

        - name: Record whether the skipped host is available
          ansible.builtin.set_fact:
            bcd_reboot_outcome: >-
              {{ bcd_reboot_outcome
                 | combine({'away': bcd_reboot_outcome.away or bcd_stuck_message != '' or bcd_stays_out}) }}
