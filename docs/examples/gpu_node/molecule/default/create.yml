# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
- name: Create
  hosts: localhost
  gather_facts: false
  tasks:
    - name: Start the containers
      ansible.builtin.command: docker run --detach --name {{ item }} {{ hostvars[item].container_image }} sleep infinity
      loop: "{{ groups.containers }}"
      changed_when: true
