# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Run the update of the playbook patch on a host, with one of its two options. Each returns the request's result."""

from __future__ import annotations

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.update import patch
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance.updates import Scope

SYSTEM = Scope(follows_driver=False)
DRIVER = Scope(updates_system=False, requires_driver=True)


def update_system(host, only_checks):
    return _update(host, SYSTEM, only_checks)


def update_driver(host, only_checks):
    return _update(host, DRIVER, only_checks)


def _update(host, scope, only_checks):
    updates = patch.read_updates(host, StateFiles(host), scope, refreshes=True, downloads=True, is_preview=False)
    if only_checks:
        return {"changed": False, "updates": updates}
    return patch.install_updates(host, StateFiles(host), scope)
