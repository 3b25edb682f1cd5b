# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The inventory plugin awx_slice."""

from __future__ import annotations

DOCUMENTATION = r"""
name: awx_slice
short_description: Let an AWX job slice succeed when the limit selects none of its hosts
version_added: 1.2.0
description:
  - AWX slices an inventory without regard to the job's limit, and Ansible fails when a limit matches no host.
    This plugin gives such a slice an empty inventory, with which Ansible succeeds.
  - The inventory must have been synced from a FleetConfig, which records the hosts of all slices.
    A limit with an unknown name still fails.
  - List it before C(script) in C(enable_plugins). It reads only the inventory of an AWX job that has a limit.
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
# In the project's ansible.cfg:
# [inventory]
# enable_plugins = bettercompute.bcd.fleet, bettercompute.bcd.awx_slice, host_list, script, auto, yaml, ini, toml
"""

import os
from typing import Any

from ansible import context
from ansible.inventory.manager import InventoryManager
from ansible.plugins.inventory import BaseInventoryPlugin
from ansible.plugins.loader import inventory_loader
from ansible.utils.vars import load_extra_vars

from ..plugin_utils.fleet.launch import AWX_INVENTORY, may_select_other_slices


class InventoryModule(BaseInventoryPlugin):
    """Reads the inventory script of an AWX job."""

    NAME = "bettercompute.bcd.awx_slice"

    def verify_file(self, path: str) -> bool:
        """Return whether this is the inventory script of an AWX job that has a limit."""
        if "AWX_HOST" not in os.environ or not context.CLIARGS.get("subset"):
            return False
        return os.path.basename(path) == AWX_INVENTORY and os.access(path, os.X_OK)

    def parse(self, inventory: Any, loader: Any, path: str, cache: bool = True) -> None:
        """Add the script's groups, and its hosts unless the limit is meant for other slices."""
        super().parse(inventory, loader, path, cache)
        inventory_loader.get("ansible.builtin.script").parse(inventory, loader, path)
        inventory.reconcile_inventory()
        limit = context.CLIARGS["subset"]
        groups = inventory.get_groups_dict()
        play = {**load_extra_vars(loader), "groups": groups}
        if not may_select_other_slices(limit, play, inventory.groups["all"].vars):
            return
        if self._selects_a_host(limit, groups):
            return
        self.display.warning(f"The limit '{limit}' selects no host of this slice, so the slice does nothing.")
        for host in list(inventory.hosts.values()):
            inventory.remove_host(host)

    def _selects_a_host(self, limit: str, groups: dict[str, list[str]]) -> bool:
        """Let Ansible evaluate the limit on a copy of the groups: a plugin cannot reach the run's own manager."""
        manager = InventoryManager(self.loader, parse=False)
        for group, hosts in groups.items():
            manager.add_group(group)
            for host in hosts:
                manager.add_host(host, group)
        manager.subset(limit)
        return bool(manager.list_hosts())
