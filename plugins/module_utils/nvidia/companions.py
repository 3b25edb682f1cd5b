# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The packages that must match the driver although they are no part of it, and their names at each version.

nvlsm has versions of its own. NVIDIA's metapackage nvlink5 asks for a minimum with each driver, and for no maximum. So
nvlsm moves to the newest version whenever Fabric Manager changes, and never goes back.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import NamedTuple

from ..engine.plan import History
from ..system.packages.locks import foreign_locks
from ..system.packages.model import Offer, Package, Packages, Wanted, upstream, version_key

FABRIC_MANAGER, IMEX, NVLSM = "nvidia-fabricmanager", "nvidia-imex", "nvlsm"


class Companion(NamedTuple):
    """A package with the driver's version. Each of its `stems` is a name by itself, and with the branch appended."""

    title: str
    stems: tuple[str, ...]
    service: str = ""

    def installed(self, packages: Mapping[str, Package]) -> tuple[Package, ...]:
        """Return its packages. Beside the real one, apt may have a transitional one of an older branch."""
        return tuple(it for name, it in packages.items() if re.sub(r"-\d+$", "", name) in self.stems)

    def is_at(self, packages: Mapping[str, Package], version: str) -> bool:
        """Return whether it is fully installed at the driver's version."""
        return any(it.whole and upstream(it.version) == version for it in self.installed(packages))

    def names(self, version: str, of_ubuntu: bool = False) -> tuple[str, ...]:
        """Return its possible names at a driver version. With `of_ubuntu`, those of Ubuntu's archive come first."""
        branched = tuple(f"{stem}-{version.partition('.')[0]}" for stem in self.stems)
        return (*branched, *self.stems) if of_ubuntu else (*self.stems, *branched)


FABRIC = Companion("Fabric Manager", (FABRIC_MANAGER, "nvidia-fabric-manager"), FABRIC_MANAGER)
NVLINK5 = Companion("The NVLink 5 metapackage", ("nvlink5",))
COMPANIONS = (
    Companion("The NSCQ library", ("libnvidia-nscq",)),
    Companion("The NVSDM library", ("libnvsdm",)),
    FABRIC,
    Companion("IMEX", (IMEX,), IMEX),
    NVLINK5,
)
GLOBS = (*(f"{stem}*" for companion in COMPANIONS for stem in companion.stems), NVLSM)


def left_behind(packages: Mapping[str, Package], version: str) -> tuple[Companion, ...]:
    """Return the installed companions that do not have the driver's version."""
    return tuple(it for it in COMPANIONS if it.installed(packages) and not it.is_at(packages, version))


def newest_build(
    names: Iterable[str], offered: tuple[Offer, ...], version: str, of_ubuntu: bool = False
) -> Wanted | None:
    """Return the newest build of the first name that is offered at the driver's version.

    `of_ubuntu` prefers the builds of Ubuntu's archive, whose exact dependency keeps them and its driver together.
    """
    for name in names:
        builds = [offer.version for offer in offered if offer.name == name and upstream(offer.version) == version]
        if builds:
            return Wanted(name, max(builds, key=lambda it: (of_ubuntu and "ubuntu0." in it, version_key(it))))
    return None


def nvlsm_upgrade(packages: Packages, history: History, offered: tuple[Offer, ...]) -> tuple[Wanted, ...]:
    """Return the newest nvlsm, if an older one is installed that no administrator has locked."""
    current = packages.version(NVLSM)
    newest = max((current, *(offer.version for offer in offered if offer.name == NVLSM)), key=version_key)
    if not current or newest == current or foreign_locks(packages, history, {NVLSM: newest}):
        return ()
    return (Wanted(NVLSM, newest),)
