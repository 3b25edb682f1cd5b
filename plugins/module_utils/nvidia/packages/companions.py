# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The packages that must match the driver although they are no part of it, and their names at each version.

From branch 620, Fabric Manager and IMEX are split: a daemon has versions of its own, and a library has the driver's.

nvlsm has versions of its own too. NVIDIA's metapackage nvlink5 asks for a minimum with each driver, and for no
maximum. So nvlsm moves to the newest version whenever Fabric Manager changes, and never goes back.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import NamedTuple

from ...system.packages.model import Package, upstream

FABRIC_MANAGER = "nvidia-fabricmanager"
IMEX = "nvidia-imex"
NVLSM = "nvlsm"
FIRST_SPLIT_BRANCH = 620


class Companion(NamedTuple):
    """A package with the driver's version. Each of its `stems` is a name by itself, and with the branch appended.

    Where it is split, it consists of `daemon` and one of `libraries`, which are the deb's name and the rpm's.
    """

    title: str
    stems: tuple[str, ...]
    service: str = ""
    daemon: str = ""
    libraries: tuple[str, ...] = ()

    def installed(self, packages: Mapping[str, Package]) -> tuple[Package, ...]:
        """Return its packages, including transitional ones. A driver may bring the library, so that alone is none."""
        names = [name for name in packages if re.sub(r"-\d+$", "", name) in self.stems]
        if self.daemon in packages:
            names = [self.daemon, *self.libraries, *names]
        return tuple(packages[name] for name in names if name in packages)

    def versioned(self, packages: Mapping[str, Package]) -> tuple[Package, ...]:
        """Return those of its packages whose version says which driver it works with."""
        if self.daemon in packages:
            return tuple(packages[name] for name in self.libraries if name in packages)
        return self.installed(packages)

    def matching(self, packages: Mapping[str, Package], version: str) -> tuple[str, ...]:
        """Return the packages with which it is fully installed for a driver version, or () if it is not."""
        names = tuple(it.name for it in self.versioned(packages) if it.whole and upstream(it.version) == version)
        if self.daemon not in packages:
            return names
        if names and self.is_split(version) and packages[self.daemon].whole:
            return (self.daemon, *names)
        return ()

    def is_split(self, version: str) -> bool:
        """Return whether NVIDIA packages it as a daemon and a library for a driver version."""
        return bool(self.daemon) and int(version.partition(".")[0]) >= FIRST_SPLIT_BRANCH

    def names(self, version: str, of_ubuntu: bool = False) -> tuple[str, ...]:
        """Return its possible names at a driver version. With `of_ubuntu`, those of Ubuntu's archive come first."""
        branched = tuple(f"{stem}-{version.partition('.')[0]}" for stem in self.stems)
        split = (*self.libraries, self.daemon) if self.is_split(version) else ()
        return (*branched, *split, *self.stems) if of_ubuntu else (*split, *self.stems, *branched)


FABRIC = Companion(
    "Fabric Manager",
    (FABRIC_MANAGER, "nvidia-fabric-manager"),
    service=FABRIC_MANAGER,
    daemon=f"{FABRIC_MANAGER}-direct",
    libraries=("libnvidia-fmdrv1", "libnvidia-fmdrv"),
)
NVLINK5 = Companion("The NVLink 5 metapackage", ("nvlink5",))
COMPANIONS = (
    Companion("The NSCQ library", ("libnvidia-nscq",)),
    Companion("The NVSDM library", ("libnvsdm",)),
    FABRIC,
    Companion("IMEX", (IMEX,), service=IMEX, daemon=f"{IMEX}-direct", libraries=("libnvidia-imex1", "libnvidia-imex")),
    NVLINK5,
)
LIBRARIES = tuple(name for companion in COMPANIONS for name in companion.libraries)
GLOBS = (*(f"{stem}*" for companion in COMPANIONS for stem in companion.stems), *LIBRARIES, NVLSM)


def left_behind(packages: Mapping[str, Package], version: str) -> tuple[Companion, ...]:
    """Return the installed companions that do not have the driver's version."""
    return tuple(it for it in COMPANIONS if it.installed(packages) and not it.matching(packages, version))


def driver_names(packages: Mapping[str, Package], version: str) -> tuple[str, ...]:
    """Return the packages that make up a driver: those with its version, and the daemons that work with them."""
    names = [name for name, package in packages.items() if upstream(package.version) == version]
    for companion in COMPANIONS:
        if companion.daemon in packages:
            names += companion.matching(packages, version)
    return tuple(dict.fromkeys(names))
