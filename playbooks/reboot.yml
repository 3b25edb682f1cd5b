# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Reboots, in waves, the hosts in bcd_hosts whose state file shows a unit waiting for a reboot. In each pool (bcd_pool),
# at most bcd_reboot_max_unavailable hosts are down, cordoned or unreachable at a time, including hosts outside this
# run.
#
# After a reboot, applies the units that waited on it, and verifies that the host has a new boot ID and that no unit
# still needs a reboot. It plans the host from the variables of the role bcd_converge or, if they give no section, from
# the last applied configuration. The first host that fails verification stops its pool's rollout.
#
# Requires become. Running it again resumes an interrupted rollout. With --check or bcd_reboot_dry_run, it only prints
# the waves. See docs/reboots.md.
---
- name: Plan the reboots
  hosts: "{{ bcd_hosts | default('all') if lookup('bettercompute.bcd._check_hosts') }}"
  gather_facts: false
  vars:
    bcd_discovery: "{{ bcd_before | default({}) }}" # the units of a FleetConfig may depend on its labels
  tasks:
    # One host's variables affect its whole pool, so an error here stops the run.
    - name: Check the reboot variables
      any_errors_fatal: true
      ansible.builtin.assert:
        that: >-
          lookup('bettercompute.bcd.check_vars', 'bcd_pool', 'bcd_site', host_counts=['bcd_reboot_max_unavailable'],
                 durations=['bcd_reboot_timeout', 'bcd_reboot_drain_timeout', 'bcd_reboot_ready_timeout',
                            'bcd_reboot_slurm_timeout'],
                 booleans=['bcd_reboot_again', 'bcd_reboot_with_holds', 'bcd_reboot_cordon', 'bcd_reboot_drain',
                           'bcd_reboot_dry_run', 'bcd_reboot_without_driver', 'bcd_reboot_slurm'])
        quiet: true

    - name: Probe for pending reboots
      bettercompute.bcd.host_info:
        availability: true
        labels: "{{ bcd_pool is defined and lookup('bettercompute.bcd.host_labels', needed=true) }}"
      register: bcd_before
      # A host that cannot be probed counts as down. The last task fails it.
      ignore_errors: true
      ignore_unreachable: true

    # The plan after the reboot needs these variables. A host that fails here is not rebooted and counts as unavailable.
    - name: Check the unit variables
      ansible.builtin.assert:
        that:
          - lookup('bettercompute.bcd.converge_units', required=false, strict=false) is defined
          - >-
            lookup('bettercompute.bcd.check_vars', role='bcd_converge',
                   exclude=['bcd_converge_units', 'bcd_converge_generation', 'bcd_converge_only'])
        quiet: true

    - name: Probe the other hosts of the affected pools
      run_once: true # noqa: run-once[task] Hosts outside this run are probed once.
      bettercompute.bcd.host_info:
        availability: true
      delegate_to: "{{ item }}"
      delegate_facts: true
      loop: >-
        {{ ansible_play_hosts_all | bettercompute.bcd.reboot_elsewhere(hostvars, groups['all'],
           query('ansible.builtin.inventory_hostnames', bcd_hosts | default('all'))) }}
      register: bcd_other_hosts
      ignore_errors: true
      ignore_unreachable: true

    - name: Plan the waves
      run_once: true # noqa: run-once[task] One plan for all hosts, under any strategy.
      delegate_to: localhost
      delegate_facts: true
      become: false
      vars:
        bcd_plan: >-
          {{ ansible_play_hosts_all | bettercompute.bcd.reboot_plan(hostvars, bcd_other_hosts.results | default([]),
             asked=inventory_hostname, lost=ansible_play_hosts_all | difference(ansible_play_hosts),
             max_unavailable=bcd_reboot_max_unavailable | default(1), again=bcd_reboot_again | default(false) | bool,
             with_holds=bcd_reboot_with_holds | default(false) | bool, cordon=bcd_reboot_cordon | default(true) | bool,
             drain=bcd_reboot_drain | default(false) | bool, dry_run=bcd_reboot_dry_run | default(false) | bool,
             without_driver=bcd_reboot_without_driver | default(false) | bool,
             slurm=bcd_reboot_slurm | default(true) | bool) }}
        bcd_is_dry: "{{ ansible_check_mode or bcd_plan.dry }}"
      ansible.builtin.set_fact:
        bcd_reboot_plan: "{{ bcd_plan }}"
        bcd_reboot_is_dry: "{{ bcd_is_dry }}"
        # Ansible warns about a play without hosts, so an empty rollout gets one host, which does nothing.
        bcd_reboot_queue: "{{ ansible_play_hosts_all[:1] if bcd_is_dry or not bcd_plan.queue else bcd_plan.queue }}"
        bcd_reboot_sizes: "{{ [1] if bcd_is_dry or not bcd_plan.queue else bcd_plan.sizes }}"

    - name: Show the waves
      run_once: true # noqa: run-once[task] One plan for all hosts.
      ansible.builtin.debug:
        msg: "{{ hostvars['localhost'].bcd_reboot_plan.lines }}"

- name: Reboot in waves
  hosts: "{{ hostvars['localhost'].bcd_reboot_queue | default('localhost') }}"
  serial: "{{ hostvars['localhost'].bcd_reboot_sizes | default([1]) }}"
  gather_facts: false
  # An unreachable host fails in the next task that needs its result, so the rest of its wave and other pools continue.
  ignore_unreachable: true
  any_errors_fatal: false # overrides ansible.cfg: one host's failure must not stop other pools
  vars:
    bcd_plan: "{{ hostvars['localhost'].bcd_reboot_plan | default({'waves': []}) }}"
    bcd_is_dry: "{{ hostvars['localhost'].bcd_reboot_is_dry | default(true) }}"
    bcd_action: "{{ '' if bcd_is_dry else bcd_actions[inventory_hostname].turn | default('') }}"
    bcd_facts: "{{ (bcd_probe if bcd_probe.ansible_facts is defined else bcd_before).ansible_facts.bcd }}"
    bcd_waiting_units: "{{ bcd_facts.reboot_reasons }}"
    bcd_rebooted_units: "{{ bcd_facts.rebooted_for }}"
    bcd_is_member: "{{ (bcd_facts.node | default({}, true)) != {} }}"
    bcd_is_slurm_node: >-
      {{ bcd_reboot_slurm | default(true) | bool and bcd_facts.slurm_node | default({}, true) != {}
         and bcd_facts.slurm_node.drained_by != 'others' }}
    bcd_cannot_cordon: >-
      {{ bcd_cordoned is defined and (bcd_cordoned is failed or bcd_cordoned.node | default('') is none) }}
    bcd_node_state: "{{ 'drained' if bcd_reboot_drain | default(false) | bool else 'cordoned' }}"
    bcd_timeouts:
      drain: "{{ bcd_reboot_drain_timeout | default(300) | bettercompute.bcd._seconds }}"
      slurm: "{{ bcd_reboot_slurm_timeout | default(3600) | bettercompute.bcd._seconds }}"
      ready: "{{ bcd_reboot_ready_timeout | default(300) | bettercompute.bcd._seconds }}"
    bcd_discovery: "{{ bcd_before | default({}) }}"
    bcd_has_units: "{{ lookup('bettercompute.bcd.converge_units', required=false, strict=false) is mapping }}"
  tasks:
    - name: Recompute the disruption budget
      run_once: true # noqa: run-once[task] One count per wave, under any strategy.
      ansible.builtin.set_fact:
        bcd_actions: "{{ bcd_plan | bettercompute.bcd.reboot_turns(hostvars, ansible_play_batch) }}"
        # Reset the facts of any earlier reboot in the same run.
        bcd_reboot_outcome: {}
        bcd_probe: {}
        bcd_recheck: {reason: "", state: "", away: false, ours: false}
        bcd_cordoned: {cordoned_by: null, pending: []}
        bcd_uncordoned: {}
        bcd_slurm_drained: {drained_by: null, pending: []}
        bcd_stuck_message: ""
        bcd_stays_out: false

    - name: Process the host
      when: bcd_action != ''
      ansible.builtin.include_tasks:
        file: tasks/reboot_host.yml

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
          {{ hostvars['localhost'].bcd_reboot_plan
             | bettercompute.bcd.reboot_end(hostvars, planned=hostvars['localhost'].bcd_reboot_is_dry,
                                            limit=ansible_limit | default('')) }}
      ansible.builtin.set_fact:
        bcd_reboot_end: "{{ bcd_end }}"
        bcd_reboot_failed: "{{ (bcd_end.failed | list) or ansible_play_hosts[:1] }}"

    - name: Report the results
      run_once: true # noqa: run-once[task] One result for all hosts.
      when: not hostvars['localhost'].bcd_reboot_is_dry
      ansible.builtin.debug:
        msg: "{{ hostvars['localhost'].bcd_reboot_end.lines }}"

    - name: Publish the results as statistics
      run_once: true # noqa: run-once[task] One result for all hosts.
      ansible.builtin.set_stats:
        data:
          bcd_reboot: "{{ hostvars['localhost'].bcd_reboot_end.stats }}"
        per_host: false
        aggregate: false

- name: Fail the hosts that had errors
  hosts: "{{ hostvars['localhost'].bcd_reboot_failed | default('localhost') }}"
  gather_facts: false
  vars:
    bcd_failed: "{{ hostvars['localhost'].bcd_reboot_end.failed | default({}) }}"
  tasks:
    - name: Fail the hosts that had errors
      when: inventory_hostname in bcd_failed and not ansible_check_mode
      ansible.builtin.fail:
        msg: "{{ bcd_failed[inventory_hostname] }}"
