# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# The plays of rollout, patch, reboot and reset; bcd_playbook says which. plugin_utils/maintenance has the decisions.
---
- name: Plan the waves
  hosts: >-
    {{ lookup('bettercompute.bcd._check_hosts', bcd_playbook | default(''),
              hosts=query('bettercompute.bcd._launch_hosts', among=bcd_hosts | default('all'))) }}
  gather_facts: false
  strategy: linear # under its full name, ansible.posix.json overwrites the preview with the next task
  any_errors_fatal: true # no host has been changed yet
  tasks:
    - name: Assess the hosts
      bettercompute.bcd._maintenance_step:
        step: assess

    - name: Plan for all hosts
      run_once: true # noqa: run-once[task] The play is linear.
      block:
        - name: Count the unavailable hosts of the pools
          bettercompute.bcd._maintenance_step:
            step: probe
            host: "{{ item }}"
          delegate_to: "{{ item }}"
          delegate_facts: true
          loop: >-
            {{ lookup('bettercompute.bcd._run', 'other_hosts',
                      named=query('ansible.builtin.inventory_hostnames', *[bcd_hosts | default('all')] | flatten))
               or [inventory_hostname] }}

        - name: Show the waves
          bettercompute.bcd._maintenance_step:
            step: plan
          register: bcd_run

        - name: Take the lease of each pool
          bettercompute.bcd._maintenance_step:
            step: lease
            host: "{{ item }}"
          delegate_to: "{{ item }}"
          delegate_facts: true
          loop: "{{ bcd_run.lease_hosts | default([]) }}" # Ansible renders delegate_to even for a skipped task
          when: not bcd_run.files

        - name: End the planning
          ansible.builtin.meta: end_play
          when: bcd_run.is_planned

        # Ansible ends the run at a task that it cannot load, which must not happen after a drain.
        - name: Load your task files without running them
          ansible.builtin.include_tasks:
            file: "{{ item }}"
            apply: {when: false, tags: never}
          loop: "{{ bcd_run.files }}"

        # A second task, so that a run without task files prints nothing for them.
        - name: Take the leases now that the files load
          bettercompute.bcd._maintenance_step:
            step: lease
            host: "{{ item }}"
          delegate_to: "{{ item }}"
          delegate_facts: true
          loop: "{{ bcd_run.lease_hosts | default([]) }}"
          when: bcd_run.files | length > 0

    - name: End the planning of a playbook without a section
      ansible.builtin.meta: end_play
      when: bcd_playbook != 'rollout'

    - name: Mark the hosts, so that converge holds the change back
      bettercompute.bcd._maintenance_step:
        step: mark

    - name: Mark the other hosts of the pools
      run_once: true # noqa: run-once[task] The play is linear.
      bettercompute.bcd._maintenance_step:
        step: mark
        host: "{{ item }}"
      delegate_to: "{{ item }}"
      delegate_facts: true
      loop: "{{ bcd_run.outside | default([]) }}"

# Each host waits for its place in the budget inside its action, so that none waits for a slower one. Only a
# task file that Ansible cannot run that way makes the waves go in lockstep.
- name: Run the waves
  hosts: "{{ lookup('bettercompute.bcd._run', 'wave_hosts') }}"
  gather_facts: false
  strategy: ansible.builtin.{{ lookup('bettercompute.bcd._run', 'strategy') }}
  serial: "{{ lookup('bettercompute.bcd._run', 'serial') }}"
  any_errors_fatal: false # overrides ansible.cfg: one host's failure must not stop other pools
  tasks:
    - name: Begin the host's maintenance
      ansible.builtin.import_tasks:
        file: ../tasks/maintain_host.yml

    - name: Skip the remaining waves
      ansible.builtin.meta: end_play
      when: lookup('bettercompute.bcd._run', 'is_abandoned')

- name: Report the results
  hosts: "{{ lookup('bettercompute.bcd._run', 'last_hosts') }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  any_errors_fatal: false
  tasks:
    - name: Report the results
      run_once: true # noqa: run-once[task] The play is linear.
      bettercompute.bcd._maintenance_step:
        step: summarize
      register: bcd_run

    - name: End the run
      ansible.builtin.meta: end_play
      when: bcd_run.is_closed

    - name: Clean up and fail first
      block:
        - name: Remove the marks and pauses of unchanged hosts
          run_once: true # noqa: run-once[task] The play is linear.
          bettercompute.bcd._maintenance_step:
            step: unmark
            host: "{{ item }}"
          delegate_to: "{{ item }}"
          delegate_facts: true
          loop: "{{ bcd_run.unmark }}"

        - name: Fail the hosts that had errors
          when: inventory_hostname in bcd_run.errors and not ansible_check_mode
          ansible.builtin.fail:
            msg: "{{ bcd_run.errors[inventory_hostname] }}"
      always:
        - name: Report the results
          run_once: true # noqa: run-once[task] The play is linear.
          bettercompute.bcd._maintenance_step:
            step: close
            lines: "{{ bcd_run.lines }}"
