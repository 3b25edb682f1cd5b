# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plain holds in maintenance. With keep_holds, a probe lists them among the clients that pause."""

from __future__ import annotations

from collections.abc import Callable

from ...module_utils.system.paused import HOLD, Client
from ...module_utils.tenants.model import Kind, Tenant, describe
from ..sentences import sentences
from .advice import advise
from .clients import client_of
from .facts import Facts
from .needs import Needs
from .operations import Operations, problem_of, stop_if
from .options import Options
from .probes import read_facts
from .tenants import describe_holds


def _plain_holds(facts: Facts) -> list[Tenant]:
    return [tenant for tenant in facts.tenants if tenant.kind is Kind.HOLD and not tenant.unreadable]


def kept_devices(facts: Facts) -> list[str]:
    """Return the devices of the holds that last through the work."""
    kept = (hold for hold in _plain_holds(facts) if client_of(hold, facts))
    return [device for hold in kept for device in hold.devices or ()]


def with_hold_advice(skip_reason: Callable[[Facts], str], facts: Facts, options: Options) -> str:
    """Return why the host is skipped. If keep_holds helps, advise it, with all that the next run would then ask for."""
    reason = skip_reason(facts)
    names = [hold.name for hold in _plain_holds(facts)]
    if options.keep_holds or not (reason and names):
        return reason
    kept = (Client(HOLD, name, pauses=True) for name in names)
    remaining = skip_reason(facts._replace(clients=(*facts.clients, *kept)))
    if remaining == reason:
        return reason
    advice = advise(options, {"keep_holds": "true"}, "keep them through the work")
    return sentences(describe_holds(names), advice, remaining)


def allow_new_holds(ops: Operations) -> None:
    """Let the host bind holds before its return to service, as the site's own tasks may. Raises Stop."""
    if record := read_facts(ops).unverified:
        result = ops.module("_maintenance", unverified={**record, "takes_holds": True})
        stop_if(problem_of(result), prefix="Cannot record the work on the host: ")


def lost_holds_reason(facts: Facts, needs: Needs) -> str:
    """Return which holds would lose their devices for good, or ""."""
    lost = [hold for hold in _plain_holds(facts) if needs.takes_from(hold)]
    if facts.maintenance.is_half_changed:  # a unit may only wait to recreate them; the host refuses anything else
        lost = [hold for hold in lost if f"{HOLD} {hold.name}" not in facts.paused]
    if not lost:
        return ""
    return (
        f"The change takes held devices away: {describe(lost)}. Stop their users and release these holds, then run the "
        "playbook again."
    )
