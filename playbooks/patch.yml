# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Patches the hosts in bcd_hosts that have updates to install: it drains, updates, reboots and verifies a few hosts of a
# pool (bcd_pool) at a time. It reads bcd_patch_*, then bcd_reboot_*, then bcd_maintenance_*.
#
# Requires become. Running it again resumes an interrupted run. With --check, it only shows the updates and the waves.
# See docs/patching.md.
---
- name: Patch the hosts that have updates
  ansible.builtin.import_playbook: plays/maintenance.yml
  vars:
    bcd_playbook: patch
