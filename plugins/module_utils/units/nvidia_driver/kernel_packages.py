# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The packages of a kernel: those that DKMS needs for it, and all of a newer one.

Each is named at its exact version. Left to itself, a resolver takes the newest kernel, and only the part of it that
satisfies a dependency: an image without its modules, which then boots by default.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import NamedTuple

from ...engine.plan import History
from ...nvidia.packages.choice import image_suffix, kernel_abi
from ...system.distribution import Distribution
from ...system.packages.backends import backend_for
from ...system.packages.index import offers
from ...system.packages.model import Offer, Package, Packages, Wanted, version_key

PROXMOX = "-pve"  # the end of its kernels' releases
MOST_KERNELS = 4  # newer ones to try, since each costs several queries
DEB_RELEASE = re.compile(r"(\d+\.\d+)\.\d+(?:-\d+)?(?:\+[\w.+]+)?-(.+)")  # the series and the flavour
DEB_PARTS = re.compile(r"linux-modules-(?!nvidia-\d)|linux-image-hmac-")  # a FIPS kernel has its checksum apart
RPM_RELEASE = re.compile(r"(.*?)((?:\.x86_64|\.aarch64)?(?:\+(.*))?)")  # the version, the rest, and its flavour


class NewKernel(NamedTuple):
    """A kernel's release, and its packages that are not installed."""

    release: str
    missing: tuple[Wanted, ...] = ()


def headers_package(distribution: Distribution, kernel: str) -> Wanted | None:
    """Return the usual package with a kernel's headers, or None on SUSE, where the driver brings what it needs."""
    if kernel.endswith(PROXMOX):
        return Wanted(f"proxmox-headers-{kernel}")
    if distribution.family == "debian":
        return Wanted(f"linux-headers-{kernel}")
    if distribution.family == "suse":
        return None
    return Wanted(f"{_rpm_names(kernel)[0]}-devel", _split_rpm_release(kernel)[0])


def find_headers(
    state: Packages, history: History, kernel: str, usual: Wanted, offered: tuple[Offer, ...]
) -> Wanted | None:
    """Return the offered package with a kernel's headers: the usual one, or any that declares that it has them."""
    if state.manager == "apt":
        return usual if any(offer.name == usual.name for offer in offered) else None
    exact = [offer for offer in offered if (offer.name, _plain(offer.version)) == usual]
    providers = exact or offers(state, history, (f"--whatprovides=kernel-devel-uname-r = {kernel}",), every=False)
    return Wanted(*providers[0]) if providers else None


def build_packages(state: Packages, history: History, kernel: str, has_headers: bool) -> tuple[Wanted, ...] | None:
    """Return the missing packages that a DKMS module needs on a kernel, or None if they are not all offered."""
    usual = headers_package(state.distribution, kernel)
    if usual is None or (has_headers and state.manager == "apt"):
        return ()
    installed = _installed(state, history)
    names: tuple[str, ...] = (usual.name,)
    modules: tuple[str, ...] = ()
    if state.manager != "apt":
        modules = _required_modules(state.distribution, kernel)
        names += (f"{usual.name}-matched", *modules)
    offered = offers(state, history, names, every=False)
    needed = []
    if not has_headers:
        headers = find_headers(state, history, kernel, usual, offered)
        if headers is None:
            return None
        needed.append(headers)
    needed += _at_version(offered, modules, usual.version)
    matched = _devel_matched(usual, offered, installed)
    if matched is None:
        return None
    return _missing([*needed, *matched], installed)


def _devel_matched(headers: Wanted, offered: tuple[Offer, ...], installed: list[Package]) -> list[Wanted] | None:
    """Return the kernel-devel-matched to install, if any, or None if dkms needs one and each would bring a kernel.

    dkms requires "(kernel-devel-matched if kernel-core)", and that requires kernel-core at its own version.
    """
    matched = f"{headers.name}-matched"
    core = headers.name.removesuffix("devel") + "core"
    names = {package.name for package in installed}
    if core not in names or matched in names or matched not in dict(offered):
        return []
    core_versions = [_plain(package.version) for package in installed if package.name == core]
    for version in (headers.version, *core_versions):
        if fitting := _at_version(offered, (matched,), version):
            return fitting
    if "dkms" in names:
        return []
    return None


def is_built_for_newer(offer: Offer, kernel: str) -> bool:
    """Return whether one of SUSE's kmp packages, such as 580.95.05_k6.4.0_150600.23.47-1, is for a newer kernel."""
    built_for = re.search(r"_k([\d._]+)-", offer.version)
    return built_for is not None and version_key(built_for[1]) > version_key(kernel.rpartition("-")[0])


def newer_kernels(state: Packages, history: History, running: str) -> tuple[NewKernel, ...]:
    """Return the offered kernels of the running one's flavour that would boot next, in the order to try them.

    One that is already installed comes first, then the newest.
    """
    installed = _installed(state, history)
    finder = {"apt": _deb_kernels, "zypper": _suse_kernels}.get(state.manager, _red_hat_kernels)
    kernels: list[NewKernel] = []
    offered = finder(state, history, running, installed)
    for release in sorted(offered, key=version_key, reverse=True):
        if version_key(release) <= version_key(running):
            break
        kernel = NewKernel(release, _missing(offered[release], installed))
        if offered[release][0] not in kernel.missing:  # the boot loader prefers it to any older one
            return (kernel, *kernels[: MOST_KERNELS - 1])
        kernels.append(kernel)
    return tuple(kernels[:MOST_KERNELS])


def _deb_kernels(state: Packages, history: History, running: str, installed: list[Package]) -> dict[str, list[Wanted]]:
    """Return each kernel's image, the modules packages that the running one has, and the metapackages that select it.

    Ubuntu's metapackages may move to another series, as those of its cloud kernels do.
    """
    own = DEB_RELEASE.fullmatch(running)
    if own is None:
        return {}
    own_series, flavour = own.groups()
    series = _newer_deb_releases(history, running, flavour)
    if not series:
        return {}
    metapackages = _deb_metapackages(state, installed)
    prefixes = _deb_module_prefixes(installed, running)
    names = [prefix + release for release in series for prefix in ("linux-image-", *prefixes)]
    offered = offers(state, history, (*names, *metapackages), every=False)
    offered_names = dict(offered).keys()
    kernels = {}
    for name, version in reversed(offered):
        release = name.removeprefix("linux-image-")
        if release not in series:
            continue
        selectors = _selecting_metapackages(offered, metapackages, version)
        modules = [Wanted(prefix + release) for prefix in prefixes if prefix + release in offered_names]
        if series[release] == own_series or (selectors and state.distribution.is_ubuntu):
            kernels[release] = [Wanted(name), *modules, *selectors]
    return kernels


def _newer_deb_releases(history: History, running: str, flavour: str) -> dict[str, str]:
    """Return the index's kernels of this flavour that are newer than the running one: each one's series by release."""
    series = {}
    for name in sorted(history.ask(("apt-cache", "pkgnames", "linux-image-")).out.split()):
        release = name.removeprefix("linux-image-")
        match = DEB_RELEASE.fullmatch(release)
        if match and match[2] == flavour and version_key(release) > version_key(running):
            series[release] = match[1]
    return series


def _deb_metapackages(state: Packages, installed: list[Package]) -> list[str]:
    """Return the kernel metapackages that the site does not hold, such as linux-image-generic and linux-generic."""
    names = [package.name for package in installed if not state.is_held_by_site(package)]
    flavours = "|".join(re.escape(suffix) for suffix in map(image_suffix, names) if suffix)
    return [
        name for name in names if re.fullmatch(f"linux-(image-|headers-|modules-(?!nvidia-\\d).+-)?({flavours})", name)
    ]


def _deb_module_prefixes(installed: list[Package], running: str) -> list[str]:
    """Return the running kernel's own modules packages without its release, such as "linux-modules-extra-"."""
    return [
        package.name.removesuffix(running)
        for package in installed
        if DEB_PARTS.match(package.name) and package.name.endswith(running)
    ]


def _selecting_metapackages(offered: tuple[Offer, ...], metapackages: list[str], version: str) -> list[Wanted]:
    """Return the newest build of each metapackage that selects the kernel image of this version."""
    builds = {}
    for offer in reversed(offered):
        if offer.name in metapackages and kernel_abi(offer.version) == kernel_abi(version):
            builds[offer.name] = Wanted(*offer)
    return list(builds.values())


def _red_hat_kernels(
    state: Packages, history: History, running: str, installed: list[Package]
) -> dict[str, list[Wanted]]:
    """Return each kernel's counterparts of the running one's packages, the image first."""
    version, rest, _flavour = _split_rpm_release(running)
    stems = "|".join(map(re.escape, _rpm_names(running)))
    own = [package.name for package in installed if _plain(package.version) == version]
    names = [name for name in own if re.fullmatch(f"({stems})(-core|-modules.*)?", name)]
    names.sort(key=lambda name: (not re.fullmatch(f"({stems})-core", name), name))
    offered = offers(state, history, tuple(names), every=False) if names else ()
    builds = [_plain(offer.version) for offer in offered]
    kernels = {f"{build}{rest}": _at_version(offered, names, build) for build in builds}
    return {release: packages for release, packages in kernels.items() if len(packages) == len(names)}


def _suse_kernels(state: Packages, history: History, running: str, installed: list[Package]) -> dict[str, list[Wanted]]:
    """Return each kernel's full package, not kernel-default-base. Its version ends with a rebuild counter."""
    flavour = running.rpartition("-")[2]
    image = f"kernel-{flavour}"
    names = (image, *sorted({package.name for package in installed} & {f"{image}-extra", f"{image}-optional"}))
    offered = offers(state, history, names, every=False)
    return {
        f"{version.rpartition('.')[0]}-{flavour}": _at_version(offered, names, version)
        for name, version in reversed(offered)
        if name == image
    }


def _required_modules(distribution: Distribution, kernel: str) -> tuple[str, ...]:
    """Return the packages with drm.ko and video.ko, which the driver's modules use and cloud images leave out."""
    has_extra = distribution.family == "rhel" and distribution.major >= 10  # includes Amazon Linux 2023
    parts = ("modules", "modules-extra", "modules-extra-common") if has_extra else ("modules",)
    return tuple(f"{name}-{part}" for name in _rpm_names(kernel) for part in parts)


def _rpm_names(kernel: str) -> tuple[str, ...]:
    """Return what a kernel's package may be called: kernel, kernel-64k, kernel-uek, or Amazon's kernel6.12."""
    version, _rest, flavour = _split_rpm_release(kernel)
    flavour = flavour.replace("_", "-") or ("uek" if "uek" in version else "")
    usual = f"kernel-{flavour}" if flavour else "kernel"
    return (usual, f"kernel{'.'.join(version.split('.')[:2])}") if "amzn" in version else (usual,)


def _split_rpm_release(kernel: str) -> tuple[str, str, str]:
    """Return ("5.14.0-570.el9", ".aarch64+64k", "64k") for "5.14.0-570.el9.aarch64+64k"."""
    match = RPM_RELEASE.fullmatch(kernel)
    return (match[1], match[2], match[3] or "") if match else (kernel, "", "")


def _installed(state: Packages, history: History) -> list[Package]:
    """Return every installed version of the kernels' packages."""
    backend = backend_for(state.manager)
    names = ("linux-*", "proxmox-headers-*") if state.manager == "apt" else ("kernel*", "dkms")
    return backend.parse(history.ask(backend.question(names)).out)


def _missing(wanted: Iterable[Wanted], installed: list[Package]) -> tuple[Wanted, ...]:
    present = {
        Wanted(package.name, version) for package in installed if package.whole for version in ("", package.version)
    }
    return tuple(want for want in dict.fromkeys(wanted) if want not in present)


def _at_version(offered: tuple[Offer, ...], names: Iterable[str], version: str) -> list[Wanted]:
    """Return those of the packages that are offered at a version, in the order of their names."""
    builds = {offer.name: Wanted(*offer) for offer in offered if _plain(offer.version) == version}
    return [builds[name] for name in names if name in builds]


def _plain(version: str) -> str:
    """Return a version without its epoch."""
    return version.rpartition(":")[2]
