# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Drains each host in bcd_hosts that has a GPU with the verdict reset, or a GPU in bcd_reset_gpus. Then resets those
# GPUs, verifies them and returns the host to service, at most bcd_reset_max_unavailable of a pool at a time.
#
# Requires become. Running it again resumes an interrupted run. With --check or bcd_reset_dry_run, it only prints the
# waves. See docs/maintenance.md, and docs/reference/variables.md for the variables.
---
- name: Reset sick GPUs
  ansible.builtin.import_playbook: plays/maintenance.yml
  vars:
    bcd_playbook: reset
