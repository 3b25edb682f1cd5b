# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Plans every host in bcd_hosts without changing it, and writes the report to bcd_report_dir: fleet.json, fleet.html,
# one document per host, and the history of the last bcd_report_keep runs. Takes the variables of the roles bcd_converge
# and bcd_devices.
#
# Drift is not a failure. After the report is written, a host fails if it was unreachable or could not be planned, or as
# bcd_converge_fail_on and bcd_devices_fail_on specify. A host with drift shows as changed, because Ansible prints a
# diff only for changed tasks.
---
- name: Plan the hosts
  hosts: "{{ bcd_hosts | default('all') if lookup('bettercompute.bcd._check_hosts') }}"
  gather_facts: false
  vars_files:
    - ../roles/bcd_devices/vars/main.yml # defines the conditions of the task for holds
  tasks:
    # This comes first because the units of a FleetConfig may depend on the labels in bcd_discovery.
    - name: Gather the host's facts
      # With --tags <unit>, every task runs except the one for holds, and the lookup narrows `only`.
      tags: &bcd_plan_tags "{{ 'always' if ansible_run_tags | bettercompute.bcd.unit_tags else 'untagged' }}"
      bettercompute.bcd.host_info:
        availability: true # for the GPUs' owners
        labels: "{{ bcd_pool is defined and lookup('bettercompute.bcd.host_labels', needed=true) }}"
      register: bcd_discovery
      ignore_errors: true
      ignore_unreachable: true

    # The options are those of the role bcd_converge (see its tasks/pass.yml).
    - name: Plan the host's units
      tags: *bcd_plan_tags
      bettercompute.bcd.host_plan:
        units: "{{ lookup('bettercompute.bcd.role_var', 'bcd_converge_units', default=omit) }}"
        wire_units: "{{ lookup('bettercompute.bcd.role_var', 'bcd_converge_wire_units', default=omit) }}"
        signed_spec: "{{ lookup('bettercompute.bcd.role_var', 'bcd_converge_signed_spec', default=omit) }}"
        known: "{{ lookup('bettercompute.bcd.role_var', 'bcd_converge_known', default=omit) }}"
        generation: "{{ lookup('bettercompute.bcd.role_var', 'bcd_converge_generation', default=omit) }}"
        allow_older_generation: >-
          {{ lookup('bettercompute.bcd.role_var', 'bcd_converge_allow_older_generation', default=omit) }}
        max_disruption: "{{ lookup('bettercompute.bcd.role_var', 'bcd_converge_max_disruption', default='gpu') }}"
        force_leave: "{{ lookup('bettercompute.bcd.role_var', 'bcd_converge_force_leave', default=omit) }}"
        secrets: "{{ lookup('bettercompute.bcd.role_var', 'bcd_converge_secrets', default=omit) }}"
        node_id: "{{ lookup('bettercompute.bcd.role_var', 'bcd_converge_node_id', default=omit) }}"
        site: "{{ lookup('bettercompute.bcd.role_var', 'bcd_converge_site', default=omit) }}"
        label: "{{ lookup('bettercompute.bcd.role_var', 'bcd_converge_label', default=inventory_hostname) }}"
        only: "{{ lookup('bettercompute.bcd.role_var', 'bcd_converge_only', default=omit) }}"
        fail_on: never
      when:
        - bcd_discovery is not unreachable # avoid a second connection timeout
        - bcd_converge_signed_spec is undefined or lookup('bettercompute.bcd.converge_units', managed=true)
      check_mode: true
      diff: true
      register: bcd_plan
      # The report includes hosts that returned no plan. The last task fails them.
      ignore_errors: true
      ignore_unreachable: true

    - name: Plan the host's device holds
      bettercompute.bcd.cdi_holds:
        assignments: "{{ bcd_devices_assignments | default(omit) }}"
        generation: "{{ bcd_devices_generation | default(omit) }}"
        allow_older_generation: "{{ bcd_devices_allow_older_generation | default(omit) }}"
        passthrough: "{{ bcd_devices_passthrough | default(omit) }}"
        instances: "{{ bcd_devices_instances | default(omit) }}"
        max_cdi_version: "{{ bcd_devices_max_cdi_version | default(omit) }}"
        slot_count: "{{ bcd_devices_slot_count | default(omit) }}"
        signing_key: "{{ bcd_devices_signing_key | default(omit) }}"
        node_id: "{{ bcd_devices_node_id | default(omit) }}"
        max_disruption: "{{ bcd_devices_max_disruption | default(omit) }}"
        signed_spec: "{{ bcd_devices_spec | default(omit) }}"
      when:
        - bcd_discovery is not unreachable
        - bcd_plan is not unreachable
        - bcd_devices_has_input
        - bcd_devices_is_valid
        - bcd_devices_is_managed
      check_mode: true
      diff: true
      register: bcd_devices_plan
      ignore_errors: true
      ignore_unreachable: true

    - name: Write the fleet report
      tags: *bcd_plan_tags
      vars:
        bcd_report_source: plan
        bcd_report_results: bcd_plan
        bcd_report_devices: bcd_devices_plan
        bcd_report_facts: bcd_discovery
      ansible.builtin.import_tasks:
        file: tasks/report.yml

    - name: Fail hosts whose plan failed or was refused
      tags: *bcd_plan_tags
      vars:
        bcd_units_error: >-
          {{ (bcd_discovery if bcd_discovery is unreachable else bcd_plan)
             | bettercompute.bcd.plan_verdict(bcd_converge_fail_on | default('failed')) }}
        bcd_devices_planned: "{{ bcd_devices_plan is defined and bcd_devices_plan is not skipped }}"
        bcd_devices_error: >-
          {{ bcd_devices_plan | bettercompute.bcd.plan_verdict(bcd_devices_fail_on | default('failed'))
             if bcd_devices_planned else '' }}
      ansible.builtin.assert:
        that:
          - lookup('bettercompute.bcd.check_vars', 'bcd_converge_fail_on')
          - bcd_units_error == '' and bcd_devices_error == ''
        fail_msg: "{{ [bcd_units_error, bcd_devices_error] | select | unique | join(' ') }}"
        quiet: true
