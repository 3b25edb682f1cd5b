# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Run the shipped rollout or reboot over a host whose tenants and Slurm node the shipped code reads."""

from __future__ import annotations

from unittest import mock

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.slurm_node import slurm_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics import info
from ansible_collections.bettercompute.bcd.plugins.modules import slurm_node
from tests.unit.maintenance.support.fleet import Fleet, at, change
from tests.unit.maintenance.support.machine import REBOOT_REASON, Machine, module_params


class Occupied(Machine):
    """A model machine outside any cluster, with the tenants and the Slurm node of the in-memory `host`."""

    def __init__(self, host):
        super().__init__("a0", has_node=False, has_slurm=False)
        self.host = host

    def host_info(self):
        readers = {name: info.AVAILABILITY[name] for name in ("tenants", "slurm_node")}
        return {**super().host_info(), **info.inventory(self.host, StateFiles(self.host), readers)}

    def slurm_node(self, check, **options):
        started = self.host.clock()
        with mock.patch.object(self, "disk", self.host):
            result = slurm_result(module_params(slurm_node, options), check)
        self.run.sleep(self.host.clock() - started)
        return result


def maintain(playbook, tenants, arrive_late=False):
    """Return the run. With `arrive_late`, the tenants show only once the work on the host has begun."""
    fleet = Fleet(tenants.folder, 1)
    machine = fleet.machines["a0"] = Occupied(tenants.host)
    if playbook == "reboot":
        machine.reboot_reasons = {"cpu": REBOOT_REASON}
    if arrive_late:
        machine.facts = {"tenants": []}
    return fleet.run(playbook, hook=at("save_unverified", change(facts={})))
