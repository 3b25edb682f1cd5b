# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# Rolls the section in the variables of the role bcd_converge out to the hosts in bcd_hosts. Each pool (bcd_pool) starts
# with a canary, and its waves then double up to bcd_rollout_max_unavailable. A host is drained if its change would
# disturb its workloads. The first host that fails stops its pool.
#
# Requires become. Running it again resumes an interrupted rollout. With --check or bcd_rollout_dry_run, it only prints
# the waves. See docs/maintenance.md, and docs/reference/variables.md for the variables.
---
- name: Roll the section out
  ansible.builtin.import_playbook: plays/maintenance.yml
  vars:
    bcd_playbook: rollout
