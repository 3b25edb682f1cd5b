# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
- name: Install the NVIDIA driver
  bettercompute.bcd.nvidia_driver:
    branch: "{{ gpu_node_driver_branch }}"
    repository: vendor

- name: Run Fabric Manager on hosts with NVSwitches
  bettercompute.bcd.fabric_manager:

- name: Partition the GPUs
  bettercompute.bcd.mig_layout:
    layout: "{{ gpu_node_mig_layout }}"
