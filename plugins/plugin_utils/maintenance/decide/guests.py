# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The virtual machines of a host: each is a job, unless the site declares it a server."""

from __future__ import annotations

from ....module_utils.system.maintenance.abilities import GUESTS, Loss
from ....module_utils.system.maintenance.paused import SERVER
from ..model.facts import Facts
from ..model.options import Options
from .regressions import baseline_of


def lost_servers(facts: Facts, options: Options) -> list[Loss]:
    """Return the declared guests that ran before the host's reboot, and do not now."""
    baseline = baseline_of(facts)
    if not (facts.maintenance.has_rebooted and baseline and "workloads" in baseline):
        return []
    running = {guest.name for guest in facts.users.guests}
    servers = [name for name in baseline["workloads"]["guests"] if options.declarations.of_guest(name) == SERVER]
    lost = [name for name in servers if name not in running]
    return [Loss(GUESTS, f"The virtual machine {name} no longer runs.", "Start it.") for name in lost]
