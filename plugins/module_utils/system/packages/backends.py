# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Select the backend for a package manager, and query installed packages through it."""

from __future__ import annotations

from ...errors import Refused
from ..distribution import Distribution
from .apt import APT
from .dnf import DNF, DNF5
from .model import Backend, Order, Package, Packages, Transaction, Wanted, newest
from .zypper import ZYPPER


def check_family(distribution: Distribution, unit: str) -> None:
    """Raise Refused if the distribution's package manager is not supported."""
    if not distribution.family:
        raise Refused(
            f"{unit}: Cannot install packages on {distribution.id!r} (ID in /etc/os-release). Install them manually, "
            "or use a distribution of the Debian, Red Hat or SUSE family."
        )
    if not distribution.is_known:
        raise Refused(f"{unit}: Amazon Linux {distribution.version} is not supported. Use Amazon Linux 2023.")


def backend_for(manager: str) -> Backend:
    """Return the backend for "apt", "dnf", "dnf5" or "zypper"."""
    if manager == "apt":
        return APT
    if manager == "zypper":
        return ZYPPER

    return DNF5 if manager == "dnf5" else DNF


def installed_query(manager: str, names: tuple[str, ...]) -> tuple[str, ...]:
    """Return the query for the installed versions of the named packages."""
    return backend_for(manager).question(names)


def parse_installed(manager: str, text: str, locks: str) -> dict[str, Package]:
    """Parse the output of `installed_query` into packages by name, keeping the newest version of each."""
    backend = backend_for(manager)
    installed = newest(backend.parse(text))
    return {name: package._replace(held=backend.locked(locks, package)) for name, package in installed.items()}


def is_installed(observed: Packages, wanted: Wanted) -> bool:
    """Whether the package is installed and configured, at the wanted version if there is one."""
    package = observed.installed.get(wanted.name)
    return package is not None and package.whole and wanted.version in ("", package.version)


def download_command(observed: Packages, order: Order, found: Transaction) -> tuple[str, ...]:
    """Return the command that only downloads an order's resolved packages, or () if there are none."""
    if not found.incoming:
        return ()
    return backend_for(observed.manager).download(observed, order, found)


def keeping_downloads(manager: str, command: tuple[str, ...]) -> tuple[str, ...]:
    """Return a command with the options for a rollout's downloads, if its program is one that downloads."""
    backend = backend_for(manager)
    if command[:1] != backend.refresh[:1] or backend.keep_downloads[-1] in command:
        return command
    return (command[0], *backend.keep_downloads, *command[1:])
