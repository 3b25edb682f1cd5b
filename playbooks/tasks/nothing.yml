# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

# An import of this file costs nothing, whereas Ansible forks even for a task that it skips.
---
- name: Do nothing
  block: [] # Ansible warns of a file that is empty
