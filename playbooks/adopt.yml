# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Reads the settings of every host in bcd_hosts, and writes them on the controller as a YAML inventory: bcd_adopt_file,
# by default bcd-adopted.yml. Changes nothing on the hosts, and needs root there. A host that was unreachable or could
# not be read fails, after the file is written for the others, and joins no group. Another run updates the hosts that it
# reads, keeps the others, and may renumber the groups. With --check --diff, it only shows the file.
---
- name: Adopt the hosts
  hosts: "{{ lookup('bettercompute.bcd._check_hosts', 'adopt') }}"
  gather_facts: false
  strategy: linear # the file is written once, after every host has answered
  tasks:
    - name: Check bcd_adopt_file
      run_once: true # noqa: run-once[task] The task that uses it runs once.
      ansible.builtin.assert:
        that: lookup('bettercompute.bcd._check_vars', 'bcd_adopt_file')
        quiet: true

    - name: Gather the settings
      bettercompute.bcd._adopt:
      register: bcd_gathered
      # The last task fails these hosts.
      ignore_errors: true
      ignore_unreachable: true

    - name: Show what was left out
      bettercompute.bcd._show:
        host: "{{ inventory_hostname }}"
        msg: "{{ bcd_gathered.notes }}"
      when: bcd_gathered.notes | default([]) | length > 0

    - name: Write the inventory
      run_once: true # noqa: run-once[task] One file for all hosts.
      bettercompute.bcd._adopt:
        path: "{{ bcd_adopt_file | default('bcd-adopted.yml', true) }}"
      register: bcd_saved_inventory

    - name: Show the file and its groups
      run_once: true # noqa: run-once[task] One file for all hosts.
      bettercompute.bcd._show:
        msg:
          path: "{{ bcd_saved_inventory.path }}"
          groups: "{{ bcd_saved_inventory.groups }}"

    - name: Fail hosts that were not adopted
      ansible.builtin.fail:
        msg: "{{ bcd_saved_inventory.not_adopted[inventory_hostname] }}"
      when: inventory_hostname in bcd_saved_inventory.not_adopted
