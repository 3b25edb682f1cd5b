# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# The inventory sync reads this folder. Put your own files here too: beside it, Ansible ignores group_vars/all.yml.
---
bcd_maintenance_restart_workloads: true # maintenance may restart servers, but not training runs
bcd_maintenance_wait_for_jobs: true # a rollout also waits for Kubernetes Jobs
