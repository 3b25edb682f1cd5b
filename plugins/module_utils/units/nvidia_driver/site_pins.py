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
from ...nvidia.packages.globs import package_globs
from ...nvidia.packages.names import PIN, branch_markers
from ...system.distribution import distribution
from ...system.packages.backends import backend_for
from ...system.packages.dnf import parse_streams, streams_query
from ...system.packages.locks import is_installed_by_bcd, managed_locks, packages_with_locks
from ...system.packages.model import Offer, Packages, is_driver_version, upstream
from ...system.packages.sources import indexed_offers
from .pinning import is_exact_pin
from .settings import AUTO, Settings
from .site_choice import Limit, SiteChoice
from .target import branch_of

DNF_MODULE = "nvidia-driver"
DISABLED_MODULE = f"the disabled dnf module {DNF_MODULE}"
RESET_MODULE = f"run `dnf module reset {DNF_MODULE}`"
DEFAULT_PRIORITY = 500  # of apt
PIN_PRIORITY = 1000  # of NVIDIA's pinning packages
PINNED_BUILD = re.compile(r"^ +(\S+) -> (\S+) with priority (-?\d+)$", re.MULTILINE)
# These tools have a driver's version, but work with other drivers. The firmware is nouveau's.
DRIVER_PACKAGE = re.compile(r"(?!nvidia-(settings|modprobe|persistenced|xconfig|gpu-firmware))\S*(nvidia|cuda-drivers)")
LOCKED_VERSION = re.compile(r"(?<![\d.])\d{3}(?:\.\d+)*(?!\d)")


def read_site_choice(host: Host, settings: Settings, history: History, *, has_begun: bool) -> SiteChoice:
    """Return the limits of a first driver. If its installation `has_begun`, a pin or a stream may be bcd's own."""
    packages = packages_with_locks(host, package_globs(host), UNIT)
    if packages.manager == "apt":
        choice = _read_apt(host, packages, [name for name in packages.installed if name.startswith(PIN)])
    else:
        choice = _read_locks(packages, history)
        of_module = (*_read_stream(host, packages), *_read_disabled_module(host, packages))
        choice = choice._replace(limits=(*of_module, *choice.limits))
    return _under_settings(choice, settings, has_begun=has_begun)


def read_change_limits(host: Host, settings: Settings, history: History) -> SiteChoice:
    """Return the limits of a change to a named driver. On rpm systems, the transaction checks the locks itself."""
    if distribution(host).family != "debian":
        return SiteChoice()
    packages = packages_with_locks(host, package_globs(host), UNIT)
    return _under_settings(read_update_limits(host, packages, history), settings, has_begun=False)


def read_update_limits(host: Host, packages: Packages, history: History) -> SiteChoice:
    """Return the limits of a host that has a driver. A stream or a branch's pinning package may be bcd's own."""
    if packages.manager == "apt":
        exact = filter(is_exact_pin, packages.installed)
        return _read_apt(host, packages, [name for name in exact if not is_installed_by_bcd(name, packages, history)])
    choice = _read_locks(packages, history)
    return choice._replace(limits=(*_read_disabled_module(host, packages), *choice.limits))


def _under_settings(choice: SiteChoice, settings: Settings, *, has_begun: bool) -> SiteChoice:
    """A named branch or version replaces a pinning package or a stream that excludes it.

    Raise Refused if `open` would do that under `auto`.
    """
    contrary = tuple(limit for limit in choice.limits if limit.is_movable and _contradicts(limit, settings))
    # The step that resets a disabled module has a warning of its own.
    replaced = () if has_begun else tuple(limit for limit in contrary if limit.origin != DISABLED_MODULE)
    if replaced and settings.branch == AUTO:
        raise Refused(f"{UNIT}: open asks for the other module. {SiteChoice(replaced).describe_obstacle()}")
    return choice._replace(limits=tuple(limit for limit in choice.limits if limit not in contrary), replaced=replaced)


def _contradicts(limit: Limit, settings: Settings) -> bool:
    if limit.is_open is not None and settings.open not in (None, limit.is_open):
        return True
    if settings.version:
        return not limit.allows(settings.version)
    return settings.branch not in (AUTO, *map(branch_of, limit.versions))


def _read_apt(host: Host, packages: Packages, pins: list[str]) -> SiteChoice:
    """Return the limits of the site's pinning packages `pins`, and of apt's preferences.

    apt lists each build that a preference for named packages matches. The highest priority wins.
    """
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
    has_pinning_package = any(name.startswith(PIN) for name in packages.installed)
    if highest > (PIN_PRIORITY if has_pinning_package else DEFAULT_PRIORITY):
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
    limit = Limit(origin, RESET_MODULE, (), is_movable=True)
    if not stream.endswith(("-dkms", "-open")):  # it has precompiled modules, which bcd does not install
        yield limit._replace(origin=f"{origin}, whose precompiled modules bcd does not install")
    elif branch := branch_of_stream(stream):
        yield limit._replace(versions=(branch,), is_open="open" in stream)
    else:
        yield limit._replace(versions=_shown_versions(host, packages), is_open="open" in stream)


def _read_disabled_module(host: Host, packages: Packages) -> Iterator[Limit]:
    """It hides NVIDIA's drivers, but not those of another source or of one with module_hotfixes."""
    if packages.distribution.has_streams and is_module_disabled(host):
        yield Limit(DISABLED_MODULE, RESET_MODULE, _shown_versions(host, packages), is_movable=True)


def _shown_versions(host: Host, packages: Packages) -> tuple[str, ...]:
    shown = indexed_offers(host, packages.manager, branch_markers(packages.distribution), every=False)
    return tuple(upstream(offer.version) for offer in shown)


def is_module_disabled(host: Host | History) -> bool:
    return any(stream.disabled for stream in parse_streams(DNF_MODULE, host.ask(streams_query(DNF_MODULE)).out))


def enabled_stream(host: Host | History) -> str:
    """Return the enabled stream of the driver's module, or ""."""
    streams = parse_streams(DNF_MODULE, host.ask(streams_query(DNF_MODULE)).out)
    return next((stream.name for stream in streams if stream.enabled), "")


def branch_of_stream(stream: str) -> str:
    """Return "580" for "580-open", and "" for "latest-dkms"."""
    branch = stream.partition("-")[0]
    return branch if branch.isdecimal() else ""
