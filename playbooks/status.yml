# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Reports the current state of every host in bcd_hosts: its units and why they are waiting, its GPUs' owners and health,
# its trusted signers, and the agent's repairs. Changes nothing, and writes the report to bcd_report_dir as plan.yml
# does. A host fails only if it was unreachable or could not be queried. The report includes such hosts.
---
- name: Report the status of the hosts
  hosts: "{{ lookup('bettercompute.bcd._check_hosts', 'status') }}"
  gather_facts: false
  tasks:
    - name: Query the status
      bettercompute.bcd.host_status:
      register: bcd_status
      # The report includes hosts that did not respond. The next task fails them.
      ignore_errors: true
      ignore_unreachable: true

    - name: Report the status
      block:
        - name: Show the status, or fail a host that could not be queried
          bettercompute.bcd._report:
            step: judge
            source: status
      always:
        - name: Report the fleet
          vars:
            bcd_report_source: status
          ansible.builtin.import_tasks:
            file: tasks/report.yml
