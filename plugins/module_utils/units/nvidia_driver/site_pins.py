# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the pins, version locks and module stream by which a site has chosen a driver."""

from __future__ import annotations

import re
from collections.abc import Iterator

from ...engine.host import Host
from ...engine.plan import History
from ...engine.unit_names import NVIDIA_DRIVER as UNIT
from ...errors import Refused
from ...nvidia.package_globs import package_globs
from ...nvidia.package_names import PIN, branch_markers
from ...system.packages.backends import backend_for
from ...system.packages.dnf import parse_streams, streams_query
from ...system.packages.locks import managed_locks, packages_with_locks
from ...system.packages.model import Offer, Packages, is_driver_version, upstream
from ...system.packages.sources import indexed_offers
from .settings import AUTO, Settings
from .site_choice import Limit, SiteChoice
from .target import branch_of

DNF_MODULE = "nvidia-driver"
DEFAULT_PRIORITY = 500  # of apt
PIN_PRIORITY = 1000  # of NVIDIA's pinning packages
PINNED_BUILD = re.compile(r"^ +(\S+) -> (\S+) with priority (-?\d+)$", re.MULTILINE)
# These tools have a driver's version, but work with other drivers.
DRIVER_PACKAGE = re.compile(r"(?!nvidia-(settings|modprobe|persistenced|xconfig))\S*(nvidia|cuda-drivers)")
LOCKED_VERSION = re.compile(r"(?<![\d.])\d{3}(?:\.\d+)*(?!\d)")


def read_site_choice(host: Host, settings: Settings, history: History, *, has_begun: bool) -> SiteChoice:
    """Return the site's choice. A named branch or version replaces a pinning package or a stream that excludes it.

    Raise Refused if `open` would do that under `auto`. If an installation `has_begun`, the two may be bcd's own.
    """
    packages = packages_with_locks(host, package_globs(host), UNIT)
    if packages.manager == "apt":
        choice = _read_apt(host, packages)
    else:
        choice = _read_locks(packages, history)
        choice = choice._replace(limits=(*_read_stream(host, packages), *choice.limits))
    contrary = tuple(limit for limit in choice.limits if limit.is_movable and _contradicts(limit, settings))
    replaced = () if has_begun else contrary
    if replaced and settings.branch == AUTO:
        raise Refused(f"{UNIT}: open asks for the other module. {SiteChoice(replaced).describe_obstacle()}")
    return choice._replace(limits=tuple(limit for limit in choice.limits if limit not in contrary), replaced=replaced)


def _contradicts(limit: Limit, settings: Settings) -> bool:
    if limit.is_open is not None and settings.open not in (None, limit.is_open):
        return True
    if settings.version:
        return not limit.allows(settings.version)
    return settings.branch not in (AUTO, *map(branch_of, limit.versions))


def _read_apt(host: Host, packages: Packages) -> SiteChoice:
    """apt lists each build that a preference for named packages matches. The highest priority wins."""
    pins = [name for name in packages.installed if name.startswith(PIN)]
    limits = [
        Limit(f"the package {name}", f"run `apt-get purge {name}`", (name.removeprefix(PIN),), is_movable=True)
        for name in pins
    ]
    priorities = {
        Offer(name, version): int(priority)
        for name, version, priority in PINNED_BUILD.findall(host.ask(("apt-cache", "policy")).out)
        if DRIVER_PACKAGE.match(name) and is_driver_version(version)
    }
    highest = max(priorities.values(), default=0)
    if highest > (PIN_PRIORITY if pins else DEFAULT_PRIORITY):
        versions = {upstream(build.version) for build, priority in priorities.items() if priority == highest}
        limits.append(Limit("apt's preferences", "change the pin in /etc/apt/preferences.d", tuple(sorted(versions))))
    return SiteChoice(tuple(limits), frozenset(build for build, priority in priorities.items() if priority < 0))


def _read_locks(packages: Packages, history: History) -> SiteChoice:
    """A version lock also holds for a package that is not installed. dnf 4 has globs too, and exclusions after `!`."""
    backend = backend_for(packages.manager)
    text = backend.unlock(packages.locks, managed_locks(packages, history))
    entries = [f"{name}-{version}" for name, version in backend.read_locks(text)]
    excluded = []
    if backend.locks_admit_versions:
        lines = [line.strip() for line in text.splitlines()]
        entries = [line for line in lines if not line.startswith(("#", "!"))]
        excluded = backend.read_locks("\n".join(line[1:] for line in lines if line.startswith("!")))
    forbidden = frozenset(Offer(*lock) for lock in excluded if DRIVER_PACKAGE.match(lock.name))
    found = (LOCKED_VERSION.search(entry) for entry in entries if DRIVER_PACKAGE.match(entry))
    versions = tuple(sorted({match[0] for match in found if match}))
    if not (versions and backend.locks_name_version):
        return SiteChoice(forbidden=forbidden)
    limit = Limit(f"the locks in {backend.lock_file}", "delete them with dnf versionlock", versions)
    return SiteChoice((limit,), forbidden)


def _read_stream(host: Host, packages: Packages) -> Iterator[Limit]:
    """A stream such as open-dkms has no number, and allows what it shows."""
    stream = enabled_stream(host) if packages.distribution.has_streams else ""
    if not stream:
        return
    origin = f"the enabled stream {DNF_MODULE}:{stream}"
    limit = Limit(origin, f"run `dnf module reset {DNF_MODULE}`", (), is_movable=True)
    if not stream.endswith(("-dkms", "-open")):  # it has precompiled modules, which bcd does not install
        yield limit._replace(origin=f"{origin}, whose precompiled modules bcd does not install")
    elif branch := branch_of_stream(stream):
        yield limit._replace(versions=(branch,), is_open="open" in stream)
    else:
        shown = indexed_offers(host, packages.manager, branch_markers(packages.distribution), every=False)
        yield limit._replace(versions=tuple(upstream(offer.version) for offer in shown), is_open="open" in stream)


def enabled_stream(host: Host | History) -> str:
    """Return the enabled stream of the driver's module, or ""."""
    streams = parse_streams(DNF_MODULE, host.ask(streams_query(DNF_MODULE)).out)
    return next((stream.name for stream in streams if stream.enabled), "")


def branch_of_stream(stream: str) -> str:
    """Return "580" for "580-open", and "" for "latest-dkms"."""
    branch = stream.partition("-")[0]
    return branch if branch.isdecimal() else ""
