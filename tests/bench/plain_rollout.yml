# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# What outage.py compares a rollout with: a careful site stops its server before the change, and the boot starts it.
- name: Change the driver with ordinary tasks
  hosts: all
  serial: 1
  gather_facts: false
  tasks:
    - name: Stop the server
      ansible.builtin.systemd_service:
        name: server
        state: stopped
    - name: Install the driver
      ansible.builtin.apt:
        update_cache: true
        name: [nvidia-kernel-dkms=550.*, libnvidia-ml1=550.*, nvidia-smi=550.*, libcuda1=550.*, nvidia-cuda-mps=550.*]
    - name: Reboot
      ansible.builtin.reboot:
