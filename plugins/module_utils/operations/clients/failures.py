# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the workloads that have failed for good. One that its host needs ends every wait, also for those behind it."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress

from ...engine.cached_host import CachedHost
from ...engine.host import Host
from ...errors import BcdError
from ...system.maintenance.paused import SERVICE, Entry
from ...system.systemd.model import SYSTEM_STATE_QUERY, property_query
from ...system.systemd.probe import is_active
from . import compose, containers, service_status


def find_failed(real: Host, entries: Iterable[Entry]) -> list[Entry]:
    """Return the services and containers that are down after an error, and that nothing will start again."""
    host = CachedHost(real)
    failed = []
    for entry in entries:
        with suppress(BcdError):  # the wait itself reports what is unreadable
            if _has_failed(host, entry):
                failed.append(entry)
    return failed


def _has_failed(host: Host, entry: Entry) -> bool:
    if entry.kind == SERVICE:
        return service_status.read_status(host, entry).has_failed and not starts_on_demand(host, entry)
    if not containers.read_status(host, entry).has_failed:
        return False
    return not (is_booting(host) or compose.is_up_running(host))  # either may start what Docker could not


def is_booting(host: Host) -> bool:
    """Return whether systemd still has jobs of the boot."""
    return host.ask(SYSTEM_STATE_QUERY).out.strip() in ("initializing", "starting")


def starts_on_demand(host: Host, entry: Entry) -> bool:
    """Return whether a socket, a timer or a path unit waits to start the service."""
    if entry.kind != SERVICE:
        return False
    triggers = host.ask(property_query(entry.name, "TriggeredBy")).out.split()
    return any(is_active(host, trigger) for trigger in triggers)
