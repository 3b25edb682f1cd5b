# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
minor_changes:
  - Modules, roles, playbooks and ``bcd converge`` print a slow step, such as a driver build, on standard error while it
    runs. With Ansible this needs the local connection, or ssh with ``ControlPersist``, which is the default.
  - Every role and playbook warns of a variable that resembles one of the collection's, such as ``bcd_max_disruption``.
  - bcd_converge - with the default callback, only the role's last task prints an error. ``-v`` shows the whole result.
bugfixes:
  - A variable that seems to ask for a dry run, such as ``bcd_converge_dry_run=true``, now fails a host before any
    change. Use ``--check``. To change the host, unset the variable or set it to false.
  - bcd_converge - the role no longer overrides ``max_disruption`` in ``module_defaults``. To allow every step as
    before, set ``bcd_converge_max_disruption`` to ``gpu``.
