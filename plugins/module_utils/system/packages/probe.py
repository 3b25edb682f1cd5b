# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Detect the host's package manager and read installed packages from dpkg or rpm."""

from __future__ import annotations

from ...engine.host import Host
from ...engine.observations import Answer
from ...errors import StepFailed
from ...formats.command_output import last_lines, with_output
from ..distribution import Distribution, distribution
from .backends import backend_for, check_family, installed_query, parse_installed
from .downloads import live_downloads
from .model import DPKG_JOURNAL, Packages, dpkg_query, newest, parse_dpkg


def probe_packages(host: Host, names: tuple[str, ...], where: str) -> Packages:
    """Read the packages that match the names or globs, with one query.

    Raises Refused, naming the distribution and the unit, if the package manager is not supported.
    """
    distro = distribution(host)
    if not distro.is_known:
        check_family(distro, where)
    kind = detect_manager(host, distro)
    empty = Packages(kind, distro, names, has_downloads=live_downloads(host) is not None)
    if kind != "apt":
        return _probe_rpm(host, empty)
    installed = newest(parse_dpkg(query_database(host, dpkg_query(names))))
    return empty._replace(installed=installed, journal=_dpkg_journal(host))


def _probe_rpm(host: Host, empty: Packages) -> Packages:
    """Read rpm packages together with the lock file and the package that locking requires."""
    backend = backend_for(empty.manager)
    names = (*empty.names, backend.locker) if backend.locker else empty.names
    output = query_database(host, installed_query(empty.manager, names))
    locks = host.read(backend.lock_file) or ""
    configuration = next(filter(None, map(host.read, backend.configurations)), "")
    installed = parse_installed(empty.manager, output, locks)
    return empty._replace(names=names, installed=installed, locks=locks, configuration=configuration)


def detect_manager(host: Host, distro: Distribution) -> str:
    """Return the name of the package manager. `dnf` is a symbolic link to dnf5 where that is the system's version."""
    if distro.family == "debian":
        return "apt"
    if distro.family == "suse":
        return "zypper"
    target = host.link(host.which("dnf") or "/usr/bin/dnf") or host.link("/usr/bin/dnf") or ""
    return "dnf5" if target.rpartition("/")[2] == "dnf5" else "dnf"


def _dpkg_journal(host: Host) -> tuple[str, ...]:
    """Return the files that an interrupted dpkg left. Like apt, count only those with numeric names."""
    return tuple(name for name in host.names(DPKG_JOURNAL) if name.isdigit())


def query_database(host: Host, argv: tuple[str, ...]) -> str:
    """Return the output of a dpkg-query or rpm query. Raises StepFailed if it cannot read the database."""
    return database_output(argv[0], host.ask(argv))


def database_output(program: str, answer: Answer) -> str:
    """Like `query_database`, for a query that has been answered."""
    # Exit status 1 means either that dpkg-query does not know a name or that rpm cannot read its database.
    if answer.rc not in (0, 1) or (answer.rc and "error:" in answer.err):
        cause = f"Cannot list the installed packages: {program} exited with {answer.rc}"
        raise StepFailed(with_output(cause, last_lines(answer.err or answer.out)))
    return answer.out
