# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the driver branches that the package index has."""

from __future__ import annotations

from itertools import chain

from ...engine.host import Host
from ...engine.plan import History
from ...nvidia.packages.choice import candidate_names, choose
from ...nvidia.packages.names import PackageSet, branch_markers, driver_sets
from ...system.packages.index import offers
from ...system.packages.model import Packages, is_driver_version, upstream
from ...system.packages.sources import indexed_offers
from ...system.packages.transitional import branch_in_name
from .target import branch_of


def indexed_branches(host: Host | History, packages: Packages) -> set[str]:
    """Return the branches of which the index has any package, by its version or, on Ubuntu, by its name."""
    offered = indexed_offers(host, packages.manager, branch_markers(packages.distribution), every=True)
    branches = {branch_of(upstream(offer.version)) for offer in offered if is_driver_version(offer.version)}
    if packages.distribution.is_ubuntu:
        names = host.ask(("apt-cache", "pkgnames", "nvidia-")).out.split()
        branches.update(filter(None, map(branch_in_name, names)))
    return branches


def installable_branches(
    packages: Packages, history: History, kernel: str, packagers: tuple[str, ...] = ()
) -> list[str]:
    """Return the branches with a whole driver of either flavour, from the `packagers` or any, the oldest first."""

    def sets_of(branch: str) -> tuple[PackageSet, ...]:
        flavours = (driver_sets(packages.distribution, branch, is_open, kernel, False) for is_open in (True, False))
        return tuple(it for it in chain(*flavours) if not packagers or it.packager in packagers)

    sets = {branch: sets_of(branch) for branch in sorted(indexed_branches(history, packages), key=int)}
    if not any(sets.values()):
        return []
    offered = offers(packages, history, candidate_names(tuple(chain(*sets.values()))))
    return [branch for branch in sets if choose(sets[branch], offered, packages, branch)]
