# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
- name: Destroy
  hosts: localhost
  gather_facts: false
  tasks:
    - name: Remove the containers
      ansible.builtin.command: docker rm --force {{ item }}
      loop: "{{ groups.containers }}"
      changed_when: true
