# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
- name: Load the kernel modules for containers
  bettercompute.bcd.kernel_modules:
    load: [overlay, br_netfilter]

- name: Set kernel parameters
  bettercompute.bcd.sysctl:
    values:
      vm.swappiness: "{{ gpu_node_swappiness }}"

- name: Set boot arguments
  bettercompute.bcd.kernel_arguments:
    arguments: [numa_balancing=disable]

- name: Set up the GPUs
  ansible.builtin.include_tasks: gpus.yml
  when: gpu_node_manage_gpus | bool
