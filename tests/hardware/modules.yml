# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

---
# Each module's result, for read_only.py. It runs in check mode.
- name: Ask every module that reads or plans for GPUs
  hosts: all
  gather_facts: false
  ignore_errors: true # noqa: ignore-errors The caller judges the results.
  tasks:
    - name: Read the facts
      bettercompute.bcd.host_info:
      register: host_info
    - name: Read the status
      bettercompute.bcd.host_status:
      register: host_status
    - name: Check the health
      bettercompute.bcd.gpu_health:
      register: gpu_health
    - name: Test the GPUs
      bettercompute.bcd.gpu_verify:
      register: gpu_verify
    - name: Plan the driver
      bettercompute.bcd.nvidia_driver:
        branch: auto
      register: nvidia_driver
    - name: Plan Fabric Manager
      bettercompute.bcd.fabric_manager:
      register: fabric_manager
    - name: Plan the toolkit
      bettercompute.bcd.container_toolkit:
      register: container_toolkit
    - name: Plan the lowest power limit
      bettercompute.bcd.gpu_settings:
        gpus: "{{ power_limits }}"
      register: gpu_settings
    - name: Plan to turn MIG off
      bettercompute.bcd.mig_layout:
        layout: "off"
      register: mig_layout
    - name: Plan MPS
      bettercompute.bcd.gpu_sharing:
        mode: mps
        replicas: 2
      register: gpu_sharing
    - name: Plan to pass the first GPU through
      bettercompute.bcd.vfio:
        gpus:
          - select: {index: 0}
      register: vfio

    - name: Save the results
      delegate_to: localhost
      check_mode: false
      ansible.builtin.copy:
        content: "{{ dict(modules | zip(query('ansible.builtin.vars', *modules))) | to_nice_json }}"
        dest: "{{ results_file }}"
        mode: "0600"
