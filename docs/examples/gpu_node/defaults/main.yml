# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
gpu_node_swappiness: 10
gpu_node_manage_gpus: true
gpu_node_driver_branch: "580"
gpu_node_mig_layout: all-1g.10gb
