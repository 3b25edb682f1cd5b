# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Name the release of a kernel's package, and remove old kernels before an update needs their space in /boot."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple

from ...engine.host import Host
from ...engine.package_lock import WAIT_SECONDS
from ...engine.step import run
from . import apt, dnf, zypper
from .model import Package, Packages, Transaction
from .overrides import ANY_STATUS
from .preview import KERNELS

PURGE_KERNELS = (*zypper.NON_INTERACTIVE, "--no-refresh", "--xmlout", "purge-kernels", "--dry-run")


class OldKernels(NamedTuple):
    packages: Sequence[Package] = ()
    options: tuple[str, ...] = ()  # which keep the update from removing any other


def kernel_release(kernel: Package, observed: Packages) -> str:
    """Return what `uname -r` prints under the kernel of this package."""
    if observed.manager == "apt":
        return re.sub(r"^\D+|-(un)?signed$", "", kernel.name)
    version = kernel.version.rpartition(":")[2]
    flavour = kernel.name.partition("-")[2].removesuffix("-core").removesuffix("-base")
    if observed.manager == "zypper":
        build = re.sub(r"\.\d{6}\..*", "", version)  # kernel-default-base appends a release of its own
        return f"{build.rpartition('.')[0]}-{flavour}"  # without the rebuild counter
    release = f"{version}.{observed.distribution.arch}"
    is_variant = flavour in ("64k", "debug", "rt") and f".{flavour}" not in version
    return f"{release}+{flavour}" if is_variant else release


def kernel_releases(observed: Packages, packages: Iterable[Package]) -> set[str]:
    """Return the releases of the kernels among these packages."""
    return {kernel_release(package, observed) for package in packages if KERNELS.fullmatch(package.name)}


def keep_all_kernels(manager: str) -> OldKernels:
    """Only dnf removes kernels by itself."""
    return OldKernels((), ("--setopt=installonly_limit=0",) if manager in ("dnf", "dnf5") else ())


def unused_kernels(
    host: Host, observed: Packages, update: Transaction, must_stay: Callable[[Package], bool]
) -> OldKernels:
    """Return the kernels that the package manager no longer wants, except for those with a package that must stay."""
    if observed.manager == "apt":
        kernels = [kernel for kernel in _unused_deb_kernels(host, observed) if not any(map(must_stay, kernel))]
        return OldKernels([package for kernel in kernels for package in kernel])
    if observed.manager == "zypper":
        update = zypper.parse_preview(host.ask(PURGE_KERNELS, timeout=WAIT_SECONDS))
    kept = {package.version for package in update.removed_builds if must_stay(package)}
    old = [it for it in update.removed_builds if it.name.startswith("kernel") and it.version not in kept]
    if kept:
        return keep_all_kernels(observed.manager)._replace(packages=old)
    modules = [it for it in update.removed_builds if re.search(r"^kmod-.*\d\.\d|-kmp-", it.name)]
    return OldKernels([*old, *modules] if old else ())


def _unused_deb_kernels(host: Host, observed: Packages) -> list[list[Package]]:
    """Return the packages of each kernel that autoremove would remove, and that can go without any other package."""

    def removed_by(*action: str) -> set[str]:
        answer = host.ask(("apt-get", "-s", *apt.SOLVER, *action), timeout=WAIT_SECONDS)
        return set(apt.parse_simulation(answer).removed)

    images = set(filter(KERNELS.fullmatch, observed.installed))
    unused = removed_by("--fix-broken", "autoremove") if len(images) > 1 else set()
    kernels = []
    for number in sorted(set(map(number_in, images)) - set(map(number_in, images - unused)) - {""}):
        names = [name for name in observed.installed if name in unused and number_in(name) == number]
        if removed_by("remove", *names).issubset(names):
            kernels.append([observed.installed[name] for name in names])
    return kernels


def number_in(name: str) -> str:
    """Return the part of a release that the names of all its debs have, such as "6.8.0-90"."""
    match = re.search(r"-(\d+\.\d+\.\d+(-\d+)?)", name)
    return match[1] if match else ""


def removal_command(manager: str, packages: Iterable[Package], *, only_tests: bool = False) -> tuple[str, ...]:
    """dpkg and rpm remove only what is named, even after a full /boot or a kill has broken an update."""
    if manager == "apt":
        options = ("--dry-run",) if only_tests else ()
        return ("dpkg", *options, "--force-remove-reinstreq", "--purge", *(package.name for package in packages))
    options = ("--test",) if only_tests else ()
    return ("rpm", *options, "-e", *(dnf.spec(package.name, package.version) for package in packages))


def remove_old_kernels(host: Host, manager: str, packages: Sequence[Package]) -> None:
    """The caller reads back."""
    if packages:
        host.apply(run(removal_command(manager, packages), "Remove the old kernels", ok=ANY_STATUS))
