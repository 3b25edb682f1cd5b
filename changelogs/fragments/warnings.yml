# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
minor_changes:
  - Every module prints its waits, removals, released holds and tolerated failures as warnings, as the roles do, also in
    check mode. Warnings begin with the host's name, because Ansible prints equal ones only once.
  - Notes that need attention are warnings until the unit has converged, and are returned as ``advice``.
bugfixes:
  - status, plan - report ``FabricManagerDown``, ``MPSDown`` and other conditions that a pass would end.
  - status - name a Docker container instead of giving its ID.
  - bcd - print why a step of the holds failed.
  - bcd_converge - no longer advise the reboot playbook on a local connection.
  - bcd_devices - a held-back step names ``bcd_devices_max_disruption``.
