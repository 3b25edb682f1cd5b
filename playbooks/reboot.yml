# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Reboots the hosts in bcd_hosts that have a unit waiting for a reboot, at most bcd_reboot_max_unavailable of a pool
# (bcd_pool) at a time. Each then gets the units that waited, and is verified. The first host that fails stops its pool.
# On request, it also takes other hosts, and runs the site's patch tasks on them first. It installs no updates.
#
# Requires become. Running it again resumes an interrupted run. With --check or bcd_reboot_dry_run, it only prints the
# waves. See docs/maintenance.md, and docs/reference/variables.md for the variables.
---
- name: Reboot the hosts that need it
  ansible.builtin.import_playbook: plays/maintenance.yml
  vars:
    bcd_playbook: reboot
