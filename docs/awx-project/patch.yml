# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# AWX runs only playbooks in the project, so this one imports the collection's.
---
- name: Patch the hosts that are due
  ansible.builtin.import_playbook: bettercompute.bcd.patch
