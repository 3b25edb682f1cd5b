# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Plans every host in bcd_hosts without changing it, and writes the report to bcd_report_dir: fleet.json, fleet.html,
# one document per host, and the history of the last bcd_report_keep runs. Takes the variables of the roles bcd_converge
# and bcd_devices.
#
# Drift is not a failure. After the report is written, a host fails if it was unreachable or could not be planned, or as
# bcd_converge_fail_on and bcd_devices_fail_on specify. A host with drift shows as changed.
---
- name: Plan the hosts
  hosts: "{{ lookup('bettercompute.bcd._check_hosts', 'plan') }}"
  gather_facts: false
  tasks:
    # It registers bcd_discovery, bcd_plan and bcd_devices_plan, and fails no host, so that the report has them all.
    - name: Plan the host's units and device holds
      # With --tags <unit>, the action narrows `only` and leaves out the holds.
      tags: &bcd_plan_tags "{{ 'always' if ansible_run_tags | bettercompute.bcd._unit_tags else 'untagged' }}"
      bettercompute.bcd._plan:
      check_mode: true
      register: bcd_planned

    - name: Write the fleet report
      tags: *bcd_plan_tags
      vars:
        bcd_report_source: plan
      ansible.builtin.import_tasks:
        # Two files, because Ansible forks even for a task that it skips.
        file: "tasks/{{ 'register_and_report' if ansible_version.full is version('2.21.0', '<') else 'report' }}.yml"

    - name: Fail hosts whose plan failed or was refused
      tags: *bcd_plan_tags
      bettercompute.bcd._report:
        step: judge
        source: plan
