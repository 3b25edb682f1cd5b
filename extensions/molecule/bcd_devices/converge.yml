# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
- name: Converge
  hosts: containers
  gather_facts: false
  tasks:
    - name: Apply the role
      ansible.builtin.import_role:
        name: bettercompute.bcd.bcd_devices
      vars:
        bcd_devices_generation: 42
        bcd_devices_assignments:
          - allocation_id: trainer
            binding: BINDING_HOLD
            env: [JOB=train]
            devices:
              - id: GPU-5f1c2a90-0000-4000-8000-000000000001
