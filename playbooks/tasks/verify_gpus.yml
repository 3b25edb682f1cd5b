# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Runs gpu_verify with the bcd_verify_* variables. The caller decides what follows if bcd_verify has a `msg`.
---
- name: Check the verification variables
  ansible.builtin.assert:
    that: >-
      lookup('bettercompute.bcd._check_vars', 'bcd_verify_expected_gpus', 'bcd_verify_timeout', 'bcd_verify_dcgm_level',
             'bcd_verify_dcgm_timeout', 'bcd_verify_skip', 'bcd_verify_fail_on', 'bcd_verify_require',
             'bcd_verify_expected_rdma_ports', 'bcd_verify_expected_rdma_rate')
    quiet: true

- name: Test the GPUs
  bettercompute.bcd.gpu_verify:
    expected_gpus: "{{ bcd_verify_expected_gpus | default(omit) }}"
    expected_rdma_ports: "{{ bcd_verify_expected_rdma_ports | default(omit) }}"
    expected_rdma_rate: "{{ bcd_verify_expected_rdma_rate | default(omit) }}"
    require: "{{ bcd_verify_require | default(omit) }}"
    timeout: "{{ bcd_verify_timeout | default(omit) }}"
    dcgm_level: "{{ bcd_verify_dcgm_level | default(omit) }}"
    dcgm_timeout: "{{ bcd_verify_dcgm_timeout | default(omit) }}"
    skip: "{{ bcd_verify_skip | default(omit) }}"
    fail_on: "{{ bcd_verify_fail_on | default(omit) }}"
  vars:
    bcd_variable_prefix: bcd_verify_
  register: bcd_verify
  failed_when: false
