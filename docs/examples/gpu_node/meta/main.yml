# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
galaxy_info:
  namespace: example
  role_name: gpu_node
  author: example
  description: Prepare a GPU host with the modules of bettercompute.bcd
  license: GPL-3.0-or-later
  min_ansible_version: "2.16"
dependencies: []
