# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
minor_changes:
  - plan and status playbooks - use less CPU time on the controller.
  - status playbook - a host that cannot be queried now fails where its status would be printed. The report is still
    written, and includes the host.
