# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Choose the driver packages from what the host's package index offers.

The repository is never guessed. The first package set that is offered at the wanted version wins, and a set that is
already installed takes precedence.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import NamedTuple

from ...system.distribution import Distribution
from ...system.packages.model import Offer, Package, Packages, Wanted, is_driver_version, upstream, version_key
from .names import PackageSet, ubuntu_packager


class Choice(NamedTuple):
    """An installable package set, with exact package versions and the driver version ("580.95.05").

    `unlocked` has the packages of a kernel that go with it, such as headers or the signed module. `new_kernel` is the
    release that the driver is for, unless that is the running one.

    When it replaces a driver, `unlocked` also has the successors of that one's `installed` packages. `may_go` has globs
    of those that the resolver may remove, and `follow_ups` record them until the transaction is complete.
    """

    set: PackageSet
    wanted: tuple[Wanted, ...]
    version: str
    unlocked: tuple[Wanted, ...] = ()
    new_kernel: str = ""
    installed: Mapping[str, Package] = {}
    may_go: tuple[str, ...] = ()
    follow_ups: tuple[str, ...] = ()
    warning: str = ""
    changes_packager: bool = False


def image_suffix(name: str) -> str:
    """Return the suffix of a kernel's metapackage, such as "aws-6.8" or Debian's "6.12-amd64", or "" for another deb.

    A name with a whole version belongs to one kernel, as linux-image-hmac-6.8.0-38-fips does.
    """
    match = re.fullmatch(r"linux-image-(?!unsigned-|.*\d\.\d+\.\d)([a-z0-9.-]+)", name)
    return match[1] if match else ""


def kernel_images(observed: Packages) -> dict[str, str]:
    """Return the versions of the installed kernel metapackages by suffix: "generic", "aws-6.8".

    Module metapackages use the same suffixes, and "virtual" uses the generic kernel. One that the site holds is
    omitted, because its module metapackage would pull in the next kernel.
    """
    versions = {}
    for name, package in observed.installed.items():
        suffix = image_suffix(name)
        if suffix and not observed.is_held_by_site(package):
            versions[re.sub(r"^virtual(?=-|$)", "generic", suffix)] = package.version
    return versions


def candidate_names(sets: tuple[PackageSet, ...], images: Iterable[str] = ()) -> tuple[str, ...]:
    """Return all package names to query for the sets. `images` are the keys of `kernel_images`."""
    names: list[str] = []
    for package_set in sets:
        members = (*package_set.driver, *package_set.beside, *package_set.parts, package_set.module, package_set.first)
        names += filter(None, members)
    names += [f"{package_set.follows}-{image}" for package_set in sets if package_set.follows for image in images]
    return tuple(dict.fromkeys(names))


def choose(
    sets: tuple[PackageSet, ...],
    offered: tuple[Offer, ...],
    observed: Packages,
    branch: str,
    version: str = "",
    module_drivers: Mapping[Offer, str] | None = None,
) -> Choice | None:
    """Choose the set to install, at the exact version or the branch's newest. Return None if none is available.

    Installed sets come first. Companion, pinning and kernel-tracking packages are omitted if they are not offered,
    but a set is unusable without its signed module. `module_drivers` has the driver version of that module's builds.
    """
    for package_set in sorted(sets, key=lambda package_set: _install_rank(package_set, observed)):
        own = _packagers_offers(package_set, offered, observed.distribution)
        versions = _available_versions(package_set, own, branch, version)
        modules = _module_builds(package_set, offered, module_drivers or {})
        if package_set.module and "" not in modules:
            versions &= modules.keys()
        if not versions:
            continue
        newest = max(versions, key=version_key)
        available = {offer.name for offer in own if upstream(offer.version) == newest}
        exact = (*package_set.driver, *(name for name in package_set.parts if name in available))
        wanted = (
            *(_newest_build(name, own, newest) for name in exact),
            *_companions(package_set, offered, newest),
            *_kernel_tracking_packages(package_set, own, observed, newest),
        )
        module = (modules.get(newest) or modules[""],) if modules else ()
        has_pin = any(offer.name == package_set.first for offer in offered)
        return Choice(package_set if has_pin else package_set._replace(first=""), wanted, newest, module)
    return None


def _packagers_offers(
    package_set: PackageSet, offered: tuple[Offer, ...], distribution: Distribution
) -> tuple[Offer, ...]:
    """Return the offers without another packager's builds of the driver."""
    if not distribution.is_ubuntu:
        return offered
    return tuple(
        offer
        for offer in offered
        if not is_driver_version(offer.version) or ubuntu_packager(*offer) == package_set.packager
    )


def _module_builds(
    package_set: PackageSet, offered: tuple[Offer, ...], drivers: Mapping[Offer, str]
) -> dict[str, Wanted]:
    """Return the newest build of the set's signed module for each driver version, which is "" if it is unknown."""
    builds = [offer for offer in offered if offer.name == package_set.module]
    builds.sort(key=lambda build: version_key(build.version))
    return {drivers.get(build, ""): Wanted(*build) for build in builds}


def _install_rank(package_set: PackageSet, observed: Packages) -> int:
    """Return 0 for an installed desktop set, 1 for another installed set, 2 for a partly installed one, or else 3."""
    installed = [name in observed.installed for name in package_set.driver]
    if not all(installed):
        return 2 if any(installed) else 3
    return 0 if package_set.desktop else 1


def _available_versions(package_set: PackageSet, offered: tuple[Offer, ...], branch: str, version: str) -> set[str]:
    """Return the branch's versions at which every driver package of the set is offered."""
    per_package = [{upstream(offer.version) for offer in offered if offer.name == name} for name in package_set.driver]
    common = set.intersection(*per_package)
    return {candidate for candidate in common if candidate.split(".")[0] == branch and version in ("", candidate)}


def _newest_build(name: str, offered: tuple[Offer, ...], version: str) -> Wanted:
    """Return the newest build of a package at the driver version."""
    builds = [offer.version for offer in offered if offer.name == name and upstream(offer.version) == version]
    return Wanted(name, max(builds, key=version_key))


def _companions(package_set: PackageSet, offered: tuple[Offer, ...], version: str) -> tuple[Wanted, ...]:
    """Return the offered companion packages, pinned to the driver version where they have it."""
    companions = []
    for name in package_set.beside:
        versions = {upstream(offer.version) for offer in offered if offer.name == name}
        if version in versions:
            companions.append(_newest_build(name, offered, version))
        elif versions:
            companions.append(Wanted(name))
    return tuple(companions)


def _kernel_tracking_packages(
    package_set: PackageSet, offered: tuple[Offer, ...], observed: Packages, version: str
) -> tuple[Wanted, ...]:
    """Return the metapackages that install the module for future kernels, if they pull in nothing else now.

    They depend on the newest driver and the newest kernel image, but not on the rest of that kernel. They are
    therefore included only if both match this host.
    """
    newest = [
        max((offer.version for offer in offered if offer.name == name), key=version_key) for name in package_set.driver
    ]
    if not package_set.follows or any(upstream(build) != version for build in newest):
        return ()
    metapackages = []
    for image, installed in kernel_images(observed).items():
        name = f"{package_set.follows}-{image}"
        builds = [offer.version for offer in offered if offer.name == name]
        build = max(builds, key=version_key, default="")
        if build and kernel_abi(build) == kernel_abi(installed):
            # Without a version, apt would take the transitional build of a retired branch.
            metapackages.append(Wanted(name, "" if name in observed.installed else build))
    return tuple(metapackages)


def kernel_abi(version: str) -> list[str]:
    """Return a metapackage's kernel ABI: the first four numbers of "6.8.0-88.89~22.04.1+1" or "5.15.0.161.156"."""
    return re.findall(r"\d+", version)[:4]


def offered_versions(sets: tuple[PackageSet, ...], offered: tuple[Offer, ...], branch: str) -> list[str]:
    """Return the branch's versions at which any of the sets is offered, the oldest first."""
    versions = {version for package_set in sets for version in _available_versions(package_set, offered, branch, "")}
    return sorted(versions, key=version_key)


def fabric_manager_names(distribution: Distribution, branch: str) -> tuple[str, ...]:
    """Return the possible Fabric Manager package names for a branch, in order of preference.

    From 580 on, NVIDIA's repositories call it nvidia-fabricmanager. Ubuntu's archive keeps the branch in the name.
    """
    if distribution.family == "debian":
        names = ("nvidia-fabricmanager", f"nvidia-fabricmanager-{branch}")
    else:
        names = ("nvidia-fabricmanager", "nvidia-fabric-manager")
    return names if int(branch) >= 580 else names[::-1]
