# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# What patch.py compares with: the usual way to patch without bcd.
- name: Update and reboot with ordinary tasks
  hosts: all
  serial: 1
  gather_facts: false
  tasks:
    - name: Install the updates
      ansible.builtin.apt:
        update_cache: true
        upgrade: dist
        autoremove: true
      register: update
    - name: Reboot # noqa: no-handler
      ansible.builtin.reboot:
      when: update is changed
