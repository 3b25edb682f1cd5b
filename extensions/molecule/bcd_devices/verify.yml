# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
- name: Verify
  hosts: containers
  gather_facts: false
  tasks:
    - name: Start a service with the environment file of the hold
      ansible.builtin.command: >-
        systemd-run --wait --pipe --quiet --property=EnvironmentFile=/run/bcd/allocations/trainer.env
        printenv BCD_ALLOCATION_ID NVIDIA_VISIBLE_DEVICES JOB
      changed_when: false
      register: service

    - name: Read the CDI specification
      ansible.builtin.slurp:
        src: /etc/cdi/bcd-trainer.json
      register: spec

    - name: Check the results
      ansible.builtin.assert:
        that:
          - service.stdout_lines == ['trainer', gpu, 'train']
          - gpu in (spec.content | b64decode | from_json).devices | map(attribute='name')
      vars:
        gpu: GPU-5f1c2a90-0000-4000-8000-000000000001
