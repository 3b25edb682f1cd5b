# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Probe a host during its turn."""

from __future__ import annotations

from collections.abc import Callable

from .facts import Facts, parse_facts
from .operations import Displaced, Link, Operations, Result


def probe(link: Link, health: bool = False, **selection: object) -> Result:
    """Probe the host, and renew the run's lease on it. Raises Displaced."""
    return require_lease(link.module("_maintenance", {"lease": "hold", "probe": True, "health": health, **selection}))


def require_lease(result: Result) -> Result:
    """Return a result of the module _maintenance, or raise Displaced if another run has the host."""
    if other := result.get("other_run"):
        raise Displaced(f"Another run is working on the host: {other['holder']}. Run again when it has ended.")
    return result


def read_facts(ops: Operations, health: bool = False) -> Facts:
    """Return the facts of a fresh probe."""
    return parse_facts(ops.once(lambda link: probe(link, health, **ops.selection())))


def poll_facts(ops: Operations, awaited: Callable[[Facts], str], timeout: int, health: bool = False) -> Facts:
    """Probe the host while `awaited` names something to wait for, up to the timeout. Return the last facts."""

    def attempt(link: Link) -> tuple[Result, str]:
        probed = probe(link, health, **ops.selection())
        return probed, awaited(parse_facts(probed))

    return parse_facts(ops.until(attempt, timeout))
