# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Takes one host through its action. No error leaves this file: the outcome is stored in the fact bcd_reboot_outcome,
# from which later waves compute the disruption budget. bcd_stage is checking, draining or applying, and only an error
# while applying is a failure of the change.
---
- name: Change the host
  when: bcd_action == 'change'
  block:
    - name: Change the host
      ansible.builtin.include_tasks:
        file: rollout_change.yml
  rescue:
    - name: Record the failure or skip
      ansible.builtin.set_fact:
        bcd_reboot_outcome:
          state: >-
            {{ 'failed' if bcd_stage == 'applying' else 'refused' if bcd_cannot_cordon
            else 'left out' if bcd_stage == 'draining'
            else bcd_assessment.outcome if bcd_assessment.reason else 'refused' }}
          reason: "{{ bcd_error | regex_replace('(?<![.?!])$', '.') }}"
          away: >-
            {{ bcd_stage != 'checking' or bcd_assessment.state.unavailable != '' or bcd_change is unreachable
            or bcd_recorded | default({}) is unreachable }}

- name: Return a host to service without its change
  when: >-
    bcd_action == 'release' or (bcd_reboot_outcome.state | default('') in ['left out', 'refused']
    and (bcd_assessment.may_release if bcd_stage == 'draining' else bcd_assessment.state.cordoned))
  block:
    - name: Return the host to service
      ansible.builtin.include_tasks:
        file: rollout_resume.yml
      vars:
        bcd_phase: postponed

    - name: Record that the host is back
      ansible.builtin.set_fact:
        bcd_stage: released
        bcd_reboot_outcome: >-
          {{ {'state': 'done', 'reason': ''} | combine(bcd_reboot_outcome, {'away': bcd_stays_out}) }}
  rescue:
    - name: Record that the host is not back
      ansible.builtin.set_fact:
        bcd_stage: released
        bcd_reboot_outcome:
          state: refused
          reason: "{{ bcd_reboot_outcome.reason | default('') }} {{ bcd_error }}"
          away: true

- name: Keep a failed or half changed host out of service
  when: bcd_stage in ['draining', 'applying'] and bcd_reboot_outcome.state != 'done'
  ansible.builtin.include_tasks:
    file: rollout_keep_out.yml

- name: Go back
  when: >-
    bcd_action == 'roll back' or (bcd_rollout_options.rollback and bcd_stage == 'applying'
    and bcd_reboot_outcome.state == 'failed' and bcd_failure_recorded.rollout is defined)
  block:
    - name: Begin to go back
      ansible.builtin.set_fact:
        bcd_goes_back: true
        bcd_disturbs: true
        bcd_failure: "{{ bcd_reboot_outcome.reason | default(none) or bcd_before.ansible_facts.bcd.rollout.reason }}"

    - name: Drain the host and restore it
      ansible.builtin.include_tasks:
        file: "{{ bcd_task_file }}"
      loop: [rollout_drain.yml, rollout_apply.yml, rollout_resume.yml]
      loop_control:
        loop_var: bcd_task_file
      vars:
        bcd_phase: rolled_back

    - name: Record the rollback
      ansible.builtin.set_fact:
        bcd_reboot_outcome:
          state: failed
          reason: "{{ bcd_failure }} The host was rolled back and verified."
          away: "{{ bcd_stays_out }}"
          rolled_back: true
  rescue:
    - name: Record that the rollback failed
      ansible.builtin.set_fact:
        bcd_reboot_outcome:
          state: failed
          reason: "{{ bcd_failure }} Going back failed too: {{ bcd_error }}"
          away: true

    - name: Keep the host out of service
      ansible.builtin.include_tasks:
        file: rollout_keep_out.yml
