# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Rolls the section in the variables of the role bcd_converge out to the hosts in bcd_hosts. Each pool (bcd_pool) starts
# with a canary, and its waves then double up to bcd_rollout_max_unavailable. A host is drained if its change would
# disturb its workloads. The first host that fails stops its pool.
#
# Requires become. Running it again resumes an interrupted rollout. With --check or bcd_rollout_dry_run, it only prints
# the waves. See docs/rollouts.md.
---
- name: Plan the rollout
  hosts: "{{ bcd_hosts | default('all') if lookup('bettercompute.bcd._check_hosts') }}"
  gather_facts: false
  any_errors_fatal: true # nothing in this play changes a host, and an error in it stops the run
  vars:
    bcd_discovery: "{{ bcd_before | default({}) }}" # the units of a FleetConfig may depend on its labels
    bcd_last_probe: "{{ bcd_before }}"
  tasks:
    - name: Check the rollout variables
      ansible.builtin.assert:
        that:
          - lookup('bettercompute.bcd.rollout_options', section=false) is mapping
          - >-
            lookup('bettercompute.bcd.check_vars', 'bcd_pool', 'bcd_site', 'bcd_verify_expected_gpus',
                   'bcd_verify_dcgm_level', 'bcd_verify_skip', 'bcd_verify_fail_on',
                   durations=['bcd_verify_timeout', 'bcd_verify_dcgm_timeout'])
        quiet: true

    - name: Probe the hosts
      bettercompute.bcd.host_info:
        availability: true
        labels: "{{ bcd_pool is defined and lookup('bettercompute.bcd.host_labels', needed=true) }}"
      register: bcd_before
      # A host that cannot be probed stops only its own pool.
      ignore_errors: true
      ignore_unreachable: true

    - name: Read the options and the section
      ansible.builtin.set_fact:
        bcd_rollout_options: >-
          {{ lookup('bettercompute.bcd.rollout_options', section=bcd_before.ansible_facts.bcd is defined) }}

    - name: Assess the hosts
      ansible.builtin.import_tasks:
        file: tasks/rollout_assess.yml

    - name: Check that the hosts can go back
      when: bcd_rollout_options.rollback and bcd_assessment.reason == ''
      bettercompute.bcd.rollout_state:
        state: draining
        check_source: "{{ bcd_assessment.checks_source }}"
        signed_spec: "{{ lookup('bettercompute.bcd.role_var', 'bcd_rollout_rollback_signed_spec', default=omit) }}"
      check_mode: true
      changed_when: false
      register: bcd_way_back
      ignore_errors: true
      ignore_unreachable: true

    - name: Probe the other hosts of the pools
      run_once: true # noqa: run-once[task] Hosts outside this run are probed once.
      bettercompute.bcd.host_info:
        availability: true
      delegate_to: "{{ item }}"
      delegate_facts: true
      loop: >-
        {{ ansible_play_hosts_all | bettercompute.bcd.reboot_elsewhere(hostvars, groups['all'],
           query('ansible.builtin.inventory_hostnames', bcd_hosts | default('all')), every_pool=true) }}
      register: bcd_other_hosts
      ignore_errors: true
      ignore_unreachable: true

    - name: Plan the waves
      run_once: true # noqa: run-once[task] One plan for all hosts.
      delegate_to: localhost
      delegate_facts: true
      become: false
      ansible.builtin.set_fact:
        bcd_rollout_plan: >-
          {{ ansible_play_hosts_all | bettercompute.bcd.rollout_plan(hostvars, bcd_other_hosts.results | default([]),
             lost=ansible_play_hosts_all | difference(ansible_play_hosts)) }}

    - name: Stop if a precheck failed
      run_once: true # noqa: run-once[task] One message for all hosts.
      ansible.builtin.assert:
        that: hostvars['localhost'].bcd_rollout_plan.problems == []
        fail_msg: "No host was changed. {{ hostvars['localhost'].bcd_rollout_plan.problems | join(' ') }}"
        quiet: true

    - name: Queue the waves
      run_once: true # noqa: run-once[task] One plan for all hosts.
      delegate_to: localhost
      delegate_facts: true
      become: false
      vars:
        bcd_plan: "{{ hostvars['localhost'].bcd_rollout_plan }}"
        bcd_is_idle: "{{ ansible_check_mode or bcd_plan.dry or not bcd_plan.queue }}"
      ansible.builtin.set_fact:
        bcd_rollout_is_idle: "{{ bcd_is_idle }}"
        # Ansible warns about a play without hosts, so an empty rollout gets one host, which does nothing.
        bcd_rollout_queue: "{{ ansible_play_hosts[:1] if bcd_is_idle else bcd_plan.queue }}"
        bcd_rollout_sizes: "{{ [1] if bcd_is_idle else bcd_plan.sizes }}"

    - name: Show the waves
      run_once: true # noqa: run-once[task] One plan for all hosts.
      ansible.builtin.debug:
        msg: "{{ hostvars['localhost'].bcd_rollout_plan.lines }}"

- name: Roll out in waves
  hosts: "{{ hostvars['localhost'].bcd_rollout_queue | default('localhost') }}"
  serial: "{{ hostvars['localhost'].bcd_rollout_sizes | default([1]) }}"
  strategy: ansible.builtin.linear
  gather_facts: false
  # An unreachable host fails in the next task that needs its result, so the rest of its wave and other pools continue.
  ignore_unreachable: true
  any_errors_fatal: false # overrides ansible.cfg: one host's failure must not stop other pools
  vars:
    bcd_plan: "{{ hostvars['localhost'].bcd_rollout_plan }}"
    bcd_is_idle: "{{ hostvars['localhost'].bcd_rollout_is_idle | default(true) }}"
    bcd_action: "{{ '' if bcd_is_idle else bcd_actions[inventory_hostname].turn | default('') }}"
    bcd_discovery: "{{ bcd_before | default({}) }}"
    bcd_last_probe: "{{ bcd_probe }}"
    # For a rescue. Ansible does not censor ansible_failed_result, and the reason is stored and published.
    bcd_error: >-
      {{ 'A task with no_log failed.' if ansible_failed_task.no_log | default(false)
      else ansible_failed_result.msg | default('A task failed.') }}
    # For the task files that the reboot playbook shares
    bcd_facts: "{{ (bcd_probe if bcd_probe.ansible_facts is defined else bcd_before).ansible_facts.bcd }}"
    bcd_waiting_units: "{{ bcd_facts.reboot_reasons }}"
    bcd_is_member: >-
      {{ bcd_rollout_options.kubernetes != 'ignore' and bcd_before.ansible_facts.bcd.node | default({}, true) != {} }}
    bcd_is_slurm_node: >-
      {{ bcd_rollout_options.slurm and bcd_before.ansible_facts.bcd.slurm_node | default({}, true) != {} }}
    bcd_cannot_cordon: >-
      {{ bcd_cordoned is defined and (bcd_cordoned is failed or bcd_cordoned.node | default('') is none) }}
    bcd_node_state: "{{ 'drained' if bcd_rollout_options.kubernetes == 'drain' else 'cordoned' }}"
    bcd_timeouts:
      drain: "{{ bcd_rollout_options.drain_timeout }}"
      slurm: "{{ bcd_rollout_options.slurm_timeout }}"
      ready: "{{ bcd_rollout_options.ready_timeout }}"
  tasks:
    - name: Recompute the disruption budget
      run_once: true # noqa: run-once[task] One count per wave.
      when: not bcd_is_idle
      ansible.builtin.set_fact:
        bcd_actions: "{{ bcd_plan | bettercompute.bcd.reboot_turns(hostvars, ansible_play_batch) }}"
        bcd_reboot_outcome: {}
        bcd_probe: {}
        bcd_stage: checking
        bcd_goes_back: false
        bcd_disturbs: true
        bcd_stays_out: false

    - name: Show the progress
      run_once: true # noqa: run-once[task] One line per wave.
      when: not bcd_is_idle
      ansible.builtin.debug:
        msg: "{{ (bcd_plan | bettercompute.bcd.rollout_report(hostvars, batch=ansible_play_batch)).lines[0] }}"

    - name: Process the host
      when: bcd_action != ''
      ansible.builtin.include_tasks:
        file: tasks/rollout_host.yml

- name: Report the results
  hosts: "{{ bcd_hosts | default('all') if lookup('bettercompute.bcd.check_vars', 'bcd_hosts') }}"
  gather_facts: false
  tasks:
    - name: Collect the results
      run_once: true # noqa: run-once[task] One result for all hosts, under any strategy.
      delegate_to: localhost
      delegate_facts: true
      become: false
      vars:
        bcd_end: >-
          {{ hostvars['localhost'].bcd_rollout_plan
             | bettercompute.bcd.rollout_report(hostvars, planned=hostvars['localhost'].bcd_rollout_is_idle) }}
      ansible.builtin.set_fact:
        bcd_rollout_end: "{{ bcd_end }}"

    - name: Report the results
      run_once: true # noqa: run-once[task] One result for all hosts.
      when: not hostvars['localhost'].bcd_rollout_is_idle
      ansible.builtin.debug:
        msg: "{{ hostvars['localhost'].bcd_rollout_end.lines }}"

    - name: Publish the results as statistics
      run_once: true # noqa: run-once[task] One result for all hosts.
      ansible.builtin.set_stats:
        data:
          bcd_rollout: "{{ hostvars['localhost'].bcd_rollout_end.stats }}"
        per_host: false
        aggregate: false

    - name: Fail the hosts that had errors
      when: inventory_hostname in hostvars['localhost'].bcd_rollout_end.failed and not ansible_check_mode
      ansible.builtin.fail:
        msg: "{{ hostvars['localhost'].bcd_rollout_end.failed[inventory_hostname] }}"
