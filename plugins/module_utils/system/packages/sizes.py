# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the sizes of installed and offered packages from the database and the index. No query runs the resolver."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from typing import NamedTuple

from ...engine.observations import Answer
from . import apt, dnf
from .backends import backend_for
from .inventory import ARCHITECTURES_32, incoming_by_architecture
from .model import Transaction, Wanted, without_zero_epoch

Query = Callable[[tuple[str, ...]], Answer]

KIB = 1024
DPKG_SIZES = (
    "dpkg-query",
    "-W",
    "-f",
    "${db:Status-Abbrev}|${Package}|${Architecture}|${Version}|${Installed-Size}\\n",
)
RPM_SIZES = ("rpm", "-qa", "--qf", "%{NAME}|%{ARCH}|%{EPOCHNUM}:%{VERSION}-%{RELEASE}|%{LONGSIZE}\\n")
DNF_FORMAT = "%{name}|%{arch}|%{epoch}:%{version}-%{release}|%{installsize}|%{downloadsize}\n"
CACHES = {
    "apt": "/var/cache/apt",
    "dnf": "/var/cache/dnf",
    "dnf5": "/var/cache/libdnf5",
    "zypper": "/var/cache/zypp",
}


class Build(NamedTuple):
    """A package, named as in `Inventory`, with its installed `size` and the size and name of its archive."""

    name: str
    version: str
    size: int
    archive_size: int = 0
    archive: str = ""


def installed_builds(ask: Query, manager: str) -> list[Build]:
    """Return every installed package. dpkg also lists removed ones, with the size that they had."""
    if manager == "apt":
        rows = re.findall(r"^.[^nc].\|(\S+)\|(\S+)\|(\S+)\|(\d+)$", ask(DPKG_SIZES).out, re.MULTILINE)
        return [Build(_name(name, arch), version, int(size) * KIB) for name, arch, version, size in rows]
    rows = re.findall(r"^(\S+)\|(\S+)\|(\S+)\|(\d+)$", ask(RPM_SIZES).out, re.MULTILINE)
    return [Build(_name(name, arch), without_zero_epoch(version), int(size)) for name, arch, version, size in rows]


def incoming_builds(ask: Query, manager: str, transaction: Transaction) -> list[Build]:
    """Return those of the incoming packages whose sizes the index of apt or dnf has."""
    versions = {name: package.version for name, package in incoming_by_architecture(transaction).items()}
    if manager == "apt":
        offered = _parse_debs(ask(apt.depends_query(transaction.incoming_builds)).out)
    else:
        offered = _parse_rpms(ask(_repoquery(manager, transaction.incoming_builds, "--queryformat", DNF_FORMAT)).out)
    return list({build.name: build for build in offered if versions.get(build.name) == build.version}.values())


def _parse_debs(text: str) -> list[Build]:
    builds = []
    for stanza in text.split("\n\n"):
        fields = dict(re.findall(r"^(Package|Version|Architecture): (\S+)$", stanza, re.MULTILINE))
        sizes = {key: int(size) for key, size in re.findall(r"^(Installed-Size|Size): (\d+)$", stanza, re.MULTILINE)}
        if len(fields) == 3 and len(sizes) == 2:
            name, version, arch = fields["Package"], fields["Version"], fields["Architecture"]
            archive = f"{name}_{version.replace(':', '%3a')}_{arch}.deb"
            builds.append(Build(_name(name, arch), version, sizes["Installed-Size"] * KIB, sizes["Size"], archive))
    return builds


def _parse_rpms(text: str) -> list[Build]:
    builds = []
    for name, arch, version, size, archive_size in re.findall(r"(?m)^(\S+)\|(\w+)\|(\S+)\|(\d+)\|(\d+)$", text):
        if arch != "src":
            archive = f"{name}-{version.partition(':')[2]}.{arch}.rpm"
            builds.append(Build(_name(name, arch), without_zero_epoch(version), int(size), int(archive_size), archive))
    return builds


def _name(name: str, architecture: str) -> str:
    return f"{name}:{architecture}" if architecture in ARCHITECTURES_32 else name


def _repoquery(manager: str, wanted: Iterable[Wanted], *options: str) -> tuple[str, ...]:
    unlocked = dnf.ALL_VERSIONS5 if manager == "dnf5" else dnf.ALL_VERSIONS
    specs = (dnf.spec(name, version) for name, version in wanted)
    return ("dnf", "-q", "-C", *unlocked, "repoquery", *backend_for(manager).every, *options, *specs)


def cache_folder(ask: Query, manager: str, apt_options: tuple[str, ...] = ()) -> str:
    """Return the folder that receives the downloads, which a site may have moved."""
    if manager == "apt":
        text = ask(("apt-config", *apt_options, "shell", "cachedir", "Dir::Cache::Archives/d")).out
    else:
        configuration = "/etc/zypp/zypp.conf" if manager == "zypper" else "/etc/dnf/dnf.conf"
        text = ask(("grep", "cachedir", configuration)).out
    key = "system_cachedir" if manager == "dnf5" else "cachedir"
    setting = re.search(rf"^{key} *= *'?(/[^\s'$]*)", text, re.MULTILINE)
    return setting[1] if setting else CACHES[manager]


def archives_at_hand(ask: Query, manager: str, cache: str, transaction: Transaction) -> set[str]:
    """Return the archives that need no download: cached ones, and those that apt and dnf 4 read from a local source."""
    search = ("find", "-H", cache, CACHES[manager], "-regex", r".*\.\(deb\|rpm\)", "-not", "-path", "*/partial/*")
    paths = ask(search).out.splitlines()
    if manager == "apt":
        query = ("apt-get", "--print-uris", "download", *apt.specs(transaction.incoming_builds, ()))
        paths += re.findall(r"^'file:\S+ (\S+)", ask(query).out, re.MULTILINE)
    elif manager == "dnf":
        query = _repoquery(manager, transaction.incoming_builds, "--location")
        paths += re.findall(r"^file:\S+", ask(query).out, re.MULTILINE)
    return {path.rpartition("/")[2] for path in paths}


def packages_in(ask: Query, manager: str, folder: str) -> set[str]:
    """Return the installed packages that have files below the folder."""
    if manager == "apt":
        owners = ask(("dpkg-query", "-S", folder)).out.rpartition(": ")[0]
        return {name.partition(":")[0] for name in owners.split(", ") if name}
    rows = ask(("rpm", "-qa", "--qf", "%{NAME}[ %{DIRNAMES}]\\n")).out.splitlines()
    return {row.partition(" ")[0] for row in rows if f" {folder}/" in row}
