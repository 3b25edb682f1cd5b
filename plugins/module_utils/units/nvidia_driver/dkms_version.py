# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Upgrade dkms with a driver that needs a newer one, as NVIDIA's do on Debian 12 and on Ubuntu 22.04 and 24.04.

The transaction names the version, because `archive_pin` keeps apt from choosing it.
"""

from __future__ import annotations

import re

from ...engine.plan import History, PlanBuilder
from ...engine.unit_names import NVIDIA_DRIVER as UNIT
from ...nvidia.package_choice import Choice
from ...nvidia.package_names import NVIDIA
from ...system.packages.apt import depends_query
from ...system.packages.index import not_offered, offers
from ...system.packages.inventory import read_inventory
from ...system.packages.model import Packages, Wanted, version_key

DKMS = "dkms"
MINIMUM = re.compile(r"^(?:Pre-)?Depends:(?:.*,)? dkms(?::any)? \(>= ?([^)\s]+)\)", re.MULTILINE)


def with_dkms(
    builder: PlanBuilder, choice: Choice, packages: Packages, history: History, refreshed: str
) -> Choice | None:
    """Add the newest dkms if the installed one is too old. Return None, and report why, if none is new enough."""
    modules = tuple(want for want in choice.wanted if DKMS in want.name)
    if not modules or packages.manager != "apt" or choice.set.packager != NVIDIA:
        return choice
    installed = read_inventory(packages, history, (DKMS,)).packages.get(DKMS)
    if installed is None:
        return choice
    minimums = MINIMUM.findall(history.ask(depends_query(modules)).out)
    minimum = max((installed.version, *minimums), key=version_key)
    if minimum == installed.version:
        return choice
    fitting = [it for it in offers(packages, history, (DKMS,)) if version_key(it.version) >= version_key(minimum)]
    if not fitting:
        message = (
            f"{UNIT}: Driver {choice.version} needs dkms {minimum} or later, but the host has {installed.version} and "
            "no repository provides that version. Add the dkms package of NVIDIA's repository to the host's sources."
        )
        not_offered(builder, f"Install dkms {minimum}", message, refreshed)
        return None
    unlocked = (*choice.unlocked, Wanted(*fitting[0]))
    return choice._replace(unlocked=unlocked, installed={**choice.installed, DKMS: installed})
