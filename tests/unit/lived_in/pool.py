# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Run the maintenance playbooks on several lived-in hosts."""

from __future__ import annotations

from types import SimpleNamespace

from tests.unit.maintenance.support.controller import controller_side

from .administrator import Administrator
from .playbooks import Site, SiteRun


class Pool(Site):
    """An inventory of one pool. `host` is the one on which the current operation runs."""

    def __init__(self, name, hosts, monkeypatch, folder):
        first = next(iter(hosts.values()))
        super().__init__(first, Administrator(first, monkeypatch), folder)
        self.hosts, self.monkeypatch = hosts, monkeypatch
        self.machines = {host: SimpleNamespace(name=host, pool=name) for host in hosts}

    def select(self, name):
        if self.host is not self.hosts[name]:
            self.monkeypatch.undo()
            self.host = self.hosts[name]
            self.admin = Administrator(self.host, self.monkeypatch)

    def run(self, playbook, **given):
        run = PoolRun(self, playbook, **given)
        with controller_side(self.clock):
            run.play()
        return run


class PoolRun(SiteRun):
    def operate(self, host, name, options, perform):
        self.fleet.select(host)
        return super().operate(host, name, options, perform)
