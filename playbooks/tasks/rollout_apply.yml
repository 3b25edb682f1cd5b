# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Converges the host, reboots it if needed, converges it again and verifies it. Going back takes the same steps.
---
- name: Converge the drained host
  when: bcd_disturbs
  ansible.builtin.include_tasks:
    file: rollout_converge.yml

- name: Reboot the host
  when: bcd_disturbs and bcd_pass.needs_reboot
  block:
    - name: Probe the host before the reboot
      bettercompute.bcd.host_info:
        availability: true
      register: bcd_probe

    - name: Check that the host may reboot
      vars:
        bcd_obstacle: "{{ bcd_probe | bettercompute.bcd.rollout_obstacle(bcd_rollout_options, reboots=true) }}"
      ansible.builtin.assert:
        that: bcd_obstacle == ''
        fail_msg: "{{ bcd_obstacle }}"
        quiet: true

    - name: Reboot and wait for the host
      ansible.builtin.include_tasks:
        file: reboot_and_wait.yml

- name: Converge the host again
  ansible.builtin.import_tasks:
    file: rollout_converge.yml
  vars:
    bcd_is_last: true

- name: Check that the host has converged
  ansible.builtin.assert:
    that: bcd_pass.problem == ''
    fail_msg: "The host did not converge: {{ bcd_pass.problem }}"
    quiet: true

- name: Verify the GPUs
  when: bcd_rollout_options.verify_gpus
  block:
    - name: Test all GPUs of a drained host
      when: bcd_disturbs
      ansible.builtin.include_tasks:
        file: verify_gpus.yml

    # The GPU Operator's validator computes on the GPUs for a moment after each boot, even on a drained host.
    - name: Test again if every GPU was busy
      when: bcd_disturbs and bcd_is_member and bcd_verify.state | default('') == 'untested'
      block:
        - name: Wait for a short-lived pod
          ansible.builtin.wait_for:
            timeout: 15

        - name: Test all GPUs again
          ansible.builtin.include_tasks:
            file: verify_gpus.yml

    - name: Test the idle GPUs of a host that is in service
      when: not bcd_disturbs
      bettercompute.bcd.gpu_verify:
        expected_gpus: "{{ bcd_verify_expected_gpus | default(omit) }}"
        timeout: "{{ bcd_verify_timeout | default(omit) }}"
        skip: "{{ bcd_verify_skip | default(omit) }}"
        fail_on: "{{ 'never' if bcd_verify_fail_on | default('') == 'never' else 'failed' }}"
      vars:
        bcd_variable_prefix: bcd_verify_
      register: bcd_verify_idle
      ignore_errors: true

    - name: Check that the GPUs passed
      vars:
        bcd_tested: "{{ bcd_verify if bcd_disturbs else bcd_verify_idle }}"
      ansible.builtin.assert:
        that: bcd_tested is success and bcd_tested.state is defined
        fail_msg: "{{ bcd_tested.msg | default('The GPUs could not be tested.') }}"
        quiet: true

- name: Run your verification tasks
  when: bcd_rollout_options.verify_tasks != ''
  ansible.builtin.include_tasks:
    file: "{{ bcd_rollout_options.verify_tasks }}"
    apply:
      ignore_unreachable: false
