# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""List installed packages with their architectures and dependencies, which the probes leave out."""

from __future__ import annotations

import re
from collections import Counter
from typing import NamedTuple

from ...engine.host import Host
from ...engine.plan import History
from .backends import backend_for
from .model import DPKG_FORMAT, RPM_FORMAT, Package, Packages, Transaction, newest
from .probe import database_output

DPKG_QUERY = ("dpkg-query", "-W", "-f", DPKG_FORMAT.replace("\\n", "|${Architecture}|${Depends}\\n"))
RPM_QUERY = ("rpm", "-qa", "--qf", RPM_FORMAT.replace("\\n", "|%{ARCH}|[%{REQUIRENAME},]\\n"))
ARCHITECTURES_32 = ("i386", "i686")


class Inventory(NamedTuple):
    """Packages by name, and the names that each depends on. A 32-bit package is named as in apt: "libcuda1:i386"."""

    packages: dict[str, Package]
    depends: dict[str, list[str]]

    def required_by(self, names: list[str]) -> set[str]:
        """Return these names and all that they depend on, directly or not."""
        required = set()
        queue = list(names)
        while queue:
            name = queue.pop()
            if name not in required:
                required.add(name)
                queue += self.depends.get(name, ())
        return required


def read_inventory(observed: Packages, asker: History | Host, globs: tuple[str, ...]) -> Inventory:
    """Query the packages that match the globs. Raises StepFailed if the database cannot be read."""
    backend = backend_for(observed.manager)
    query, width = (DPKG_QUERY, 3) if observed.manager == "apt" else (RPM_QUERY, 2)
    answer = asker.ask((*query, *globs))
    packages = []
    depends = {}
    for line in database_output(query[0], answer).splitlines():
        columns = line.split("|")
        architecture, _bar, relations = "|".join(columns[width:]).partition("|")
        suffix = f":{architecture}" if architecture in ARCHITECTURES_32 else ""
        for row in backend.parse("|".join(columns[:width])):
            package = row._replace(name=row.name + suffix)
            packages.append(package._replace(held=backend.locked(observed.locks, package)))
            depends[package.name] = [name + suffix for name in re.findall(r"(?:^|[,|])[ (]*([\w.+-]+)", relations)]
    return Inventory(newest(packages), depends)


def installed_by_architecture(host: Host, observed: Packages) -> dict[str, Package]:
    """Return all installed packages, named as in `Inventory`. Raises StepFailed."""
    return read_inventory(observed, host, ("*",)).packages


def incoming_by_architecture(transaction: Transaction) -> dict[str, Package]:
    """Return the packages that a transaction brings, named as in `Inventory`."""
    packages = [package._replace(name=f"{package.name}:i686") for package in transaction.incoming_i686]
    for package in Counter(transaction.incoming) - Counter(transaction.incoming_i686):
        name, _colon, architecture = package.name.partition(":")
        packages.append(package if architecture in ARCHITECTURES_32 else package._replace(name=name))
    return newest(packages)
