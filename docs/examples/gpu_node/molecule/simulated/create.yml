# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
- name: Create
  hosts: localhost
  gather_facts: false
  vars:
    simulator: "{{ lookup('ansible.builtin.env', 'BCD_CLONE') }}/tests/simulate.py"
    fleet: "{{ lookup('ansible.builtin.env', 'MOLECULE_EPHEMERAL_DIRECTORY') }}/fleet"
  tasks:
    - name: Find the simulator
      ansible.builtin.assert:
        that: simulator is abs and simulator is file
        fail_msg: "Cannot find {{ simulator }}: set BCD_CLONE to the absolute path of a clone of bettercompute.bcd."
        quiet: true

    - name: Create gpu-01, with two H100s and no driver
      ansible.builtin.command:
        argv: ["{{ ansible_playbook_python }}", "{{ simulator }}", create, "{{ fleet }}", gpu=h100-bare]
        creates: "{{ fleet }}/inventory.yml"

    - name: Add the hosts to molecule's inventory
      ansible.builtin.file:
        src: "{{ fleet }}/inventory.yml"
        dest: "{{ fleet | dirname }}/inventory/fleet.yml"
        state: link
