# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# What outage.py compares with: a careful site stops its server before the update, and the boot starts it.
- name: Stop the server
  hosts: all
  gather_facts: false
  tasks:
    - name: Stop the server
      ansible.builtin.systemd_service:
        name: server
        state: stopped

- name: Update and reboot
  ansible.builtin.import_playbook: plain_patch.yml
