# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
containers:
  hosts:
    molecule-gpu-node:
      container_image: "{{ lookup('ansible.builtin.env', 'MOLECULE_IMAGE') or 'python:3.15-slim' }}"
  vars:
    ansible_connection: community.docker.docker
    ansible_python_interpreter: python3
