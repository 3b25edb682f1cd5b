# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Choose the builds of a companion for a driver version from the package index."""

from __future__ import annotations

from collections.abc import Iterable

from ...engine.plan import History
from ...system.packages.backends import is_installed
from ...system.packages.locks import foreign_locks
from ...system.packages.model import Offer, Packages, Wanted, is_driver_version, upstream, version_key
from .companions import NVLSM, Companion
from .daemon_version import fitting_daemons

Moves = dict[Wanted, tuple[str, ...]]  # the packages to install, with the names that each replaces


def is_ubuntus_build(version: str) -> bool:
    """Return whether a companion's version is one of Ubuntu's archive, such as 580.95.05-0ubuntu0.24.04.1."""
    return "ubuntu0." in version


def newest_build(
    names: Iterable[str], offered: tuple[Offer, ...], version: str, of_ubuntu: bool = False
) -> Wanted | None:
    """Return the newest build of the first name that is offered at the driver's version.

    `of_ubuntu` prefers the builds of Ubuntu's archive, whose exact dependency keeps them and its driver together.
    """
    for name in names:
        builds = [offer.version for offer in offered if offer.name == name and upstream(offer.version) == version]
        if builds:
            return Wanted(name, max(builds, key=lambda it: (of_ubuntu and is_ubuntus_build(it), version_key(it))))
    return None


def nvlsm_upgrade(packages: Packages, history: History, offered: tuple[Offer, ...]) -> tuple[Wanted, ...]:
    """Return the newest nvlsm, if an older one is installed that no administrator has locked."""
    current = packages.version(NVLSM)
    newest = max((current, *(offer.version for offer in offered if offer.name == NVLSM)), key=version_key)
    if not current or newest == current or foreign_locks(packages, history, {NVLSM: newest}):
        return ()
    return (Wanted(NVLSM, newest),)


def is_offered(companion: Companion, offered: tuple[Offer, ...], version: str) -> bool:
    """Return whether the offers have all that a companion needs for a driver version."""
    build = newest_build(companion.names(version), offered, version)
    if build is None:
        return False
    return build.name not in companion.libraries or companion.daemon in dict(offered)


def moves_to(
    companion: Companion, build: Wanted | None, packages: Packages, history: History, offered: tuple[Offer, ...]
) -> Moves:
    """Return the moves to the companion's `build` with the driver's version, or {} if a part is not offered.

    The package with the program comes last, and replaces the old ones.
    """
    if build is None:
        return {}
    old = [package.name for package in companion.installed(packages.installed)]
    wanted = [build]
    if build.name in companion.libraries:
        daemon = next(fitting_daemons(companion, build, packages, history, offered), None)
        if daemon is None:
            return {}
        wanted += [*transitional_builds(old, offered, upstream(build.version)), daemon]
    # The library is also a package of the driver, which removes it if it has no successor.
    replaced = tuple(name for name in old if name not in (*dict(wanted), *companion.libraries))
    return {**dict.fromkeys(wanted, ()), wanted[-1]: replaced}


def transitional_builds(names: Iterable[str], offered: tuple[Offer, ...], version: str) -> list[Wanted]:
    """Return the builds in which old names lead to the daemon. Packages such as nvlink5 may depend on those names."""
    branch = version.partition(".")[0]
    builds = (newest_build([name], offered, version) or newest_build([name], offered, branch) for name in names)
    return [build for build in builds if build]


def due_moves(moves: Moves, packages: Packages) -> Moves:
    """Return the moves that change something."""
    return {want: old for want, old in moves.items() if old or not is_installed(packages, want)}


def describe_offers(companion: Companion, offered: tuple[Offer, ...], version: str, manager: str) -> str:
    """Say for which drivers a companion is offered, and what it consists of if it is split."""
    names = set(companion.names(version))
    if companion.daemon not in dict(offered):
        names -= set(companion.libraries)
    versions = {upstream(it.version) for it in offered if it.name in names and is_driver_version(it.version)}
    available = f"Available versions: {', '.join(sorted(versions, key=version_key)[-4:]) or 'none'}."
    if not companion.is_split(version):
        return available
    deb, rpm = companion.libraries
    return f"This driver needs {companion.daemon} and {deb if manager == 'apt' else rpm} {version}. {available}"
