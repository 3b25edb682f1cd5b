# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# For Event-Driven Ansible: a push to the fleet's repository runs a plan, and an alert runs the doctor on its host.
# Neither changes a host, because anyone who can send an event could trigger them. Converging and rebooting are launched
# by a person, or by the workflow with its approval step.
---
- name: Check the fleet on pushes and alerts
  hosts: all
  sources:
    - name: Pushes
      ansible.eda.webhook:
        host: 0.0.0.0
        port: 5000
        token: "{{ webhook_token }}"
    - name: Alerts
      ansible.eda.alertmanager:
        host: 0.0.0.0
        port: 5050
        # The default, labels.instance, is the exporter's address.
        data_host_path: labels.node
  rules:
    - name: Plan after a push to main
      condition: event.payload.ref == "refs/heads/main"
      throttle:
        once_within: 5 minutes
        group_by_attributes:
          - event.payload.ref
      action:
        run_job_template:
          name: bcd plan
          organization: Default
          job_args:
            extra_vars:
              bcd_hosts: all

    - name: Diagnose a host with a GPU alert
      condition: event.alert.labels.alertname == "BcdGpuUnhealthy" and event.alert.status == "firing"
      throttle:
        once_within: 10 minutes
        group_by_attributes:
          - event.alert.labels.node
      action:
        run_job_template:
          name: bcd doctor
          organization: Default
          job_args:
            limit: all # bcd_hosts chooses the host, which works with slices of any inventory
            extra_vars:
              bcd_hosts: "{{ event.alert.labels.node }}"
              bcd_doctor_fail_on: warning
