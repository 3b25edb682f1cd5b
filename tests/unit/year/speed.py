# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Shortcuts that make a year affordable: rarer polls, and no work repeated on the same input."""

from __future__ import annotations

import json
from bisect import bisect_left
from contextlib import contextmanager
from functools import cache, partial

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import lease
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.cached_host import CachedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import BcdError
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance import facts, request
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics import info
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes import kubeconfig
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.run import keeper
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.roles import names
from tests.unit.life import speed

PURE = ((kubeconfig, "read"), (kubeconfig, "parse_pem"), (names, "_intended_names"))


def speed_up(monkeypatch):
    speed.speed_up(monkeypatch)
    for module, name in PURE:
        monkeypatch.setattr(module, name, cache(getattr(module, name)))
    monkeypatch.setattr(keeper, "RENEWAL_SECONDS", 3600)  # no two runs overlap
    probes = Probes()
    monkeypatch.setitem(request.QUERIES, "probe", probes.probe)
    monkeypatch.setitem(request.QUERIES, "read_updates", partial(_read_updates, {}))
    monkeypatch.setattr(request, "CachedHost", TracedHost)
    for module in (info, facts):
        monkeypatch.setattr(module, "inventory", probes.inventory)


def _read_updates(readings, host, **arguments):
    """Hosts with the same packages share a reading. One that is about to install makes its own, for the download."""
    apt = host.apt
    offered = sum(map(len, apt.index.values()))
    key = json.dumps([apt.versions(), sorted(apt.held), offered, host.kernels.running, arguments], sort_keys=True)
    is_next = host.exists(lease.PATH) and not host.is_booked
    if is_next or host.is_offline or key not in readings:
        readings[key] = request.read_updates(host, **arguments)
    return readings[key]


class TracedHost(CachedHost):
    """`trace` has each query with its answer. It leaves the time out, so no fact may depend on the date."""

    def __init__(self, real):
        super().__init__(real)
        self.trace = {}

    def _cached(self, key, query):
        self.trace[key] = query, BcdError  # a failed query never counts as unchanged
        answer = super()._cached(key, query)
        self.trace[key] = query, answer
        return answer

    def answers_as(self, trace):
        try:
            return all(CachedHost._cached(self, key, query) == answer for key, (query, answer) in trace.items())
        except BcdError:
            return False

    def read_at(self, path, offset, size):
        self.read(path)
        return super().read_at(path, offset, size)

    def size(self, path):
        self.read(path)
        return super().size(path)

    def modified(self, path):
        return self._cached(("modified", path), lambda: self._real.modified(path))


class Probes:
    """Repeats the probe of an unchanged host. On a changed one, it repeats each fact whose sources are unchanged."""

    def __init__(self):
        self._inventory = info.inventory
        self._probes, self._facts = {}, {}
        self._subject = None

    def probe(self, host, **arguments):
        key = host.name, json.dumps(arguments)
        self._subject = host.name, json.dumps(arguments.get("selection"))
        state = _state(host)
        if key not in self._probes or self._probes[key][0] != state:
            with _frozen(host):
                self._probes[key] = state, request.probe(host, **arguments)
        return self._probes[key][1]

    def inventory(self, host, records, readers=None):
        if isinstance(host, TracedHost):
            readers = {name: self._reusing((self._subject, name), read) for name, read in readers.items()}
        return self._inventory(host, records, readers)

    def _reusing(self, key, read):
        def read_if_changed(context):
            host = context.host
            if key not in self._facts or not host.answers_as(self._facts[key][0]):
                host.trace = {}
                self._facts[key] = host.trace, read(info.FactContext(host, info.StateFiles(host)))
                host.trace = {}
            return self._facts[key][1]

        return read_if_changed


def _state(host):
    host.sync()
    files = {**host.files, lease.PATH: None}
    return files, dict(host.links), dict(host.services.state), dict(host.apt.installed), host.scheduler_state()


@contextmanager
def _frozen(host):
    """A probe changes nothing, so the fake need not look for changes at each read."""
    paths = sorted([*host.files, *host.links])

    def list_folder(path):
        folder = path.rstrip("/")
        inside = paths[bisect_left(paths, f"{folder}/") : bisect_left(paths, f"{folder}0")]  # "0" follows "/"
        return tuple(sorted({name[len(folder) + 1 :].partition("/")[0] for name in inside}))

    host.sync, host.names = lambda: None, list_folder
    try:
        yield
    finally:
        del host.sync, host.names
