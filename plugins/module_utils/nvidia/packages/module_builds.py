# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The driver version of each build of Ubuntu's signed modules."""

from __future__ import annotations

import re

from ...engine.plan import History
from ...system.packages.apt import depends_query
from ...system.packages.model import Offer, Wanted, upstream
from .names import PackageSet


def module_drivers(history: History, sets: tuple[PackageSet, ...], offered: tuple[Offer, ...]) -> dict[Offer, str]:
    """Return the driver version of each offered build of the sets' signed modules.

    A build has its kernel's version, and depends on one nvidia-kernel-common. The archive keeps the modules of old
    kernels after it has dropped that driver.
    """
    names = {package_set.module for package_set in sets} & {offer.name for offer in offered}
    if not names:
        return {}
    drivers = {}
    for stanza in history.ask(depends_query(tuple(map(Wanted, sorted(names))))).out.split("\n\n"):
        fields = dict(re.findall(r"^(\w+): (.*)$", stanza, re.MULTILINE))
        driver = re.search(r"nvidia-kernel-common-\S+ \(>?= ([^)]+)\)", fields.get("Depends", ""))
        if driver:
            drivers[Offer(fields["Package"], fields["Version"])] = upstream(driver[1])
    return drivers
