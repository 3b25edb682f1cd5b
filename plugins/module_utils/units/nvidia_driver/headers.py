# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Give new kernels their headers and the driver's module, since no update of a held driver will build it for them.

On apt, a metapackage brings the headers with each new kernel. dnf upgrades an installed kernel-devel along with the
kernel. Kernels that were installed without their headers get them here.
"""

from __future__ import annotations

import re
from typing import NamedTuple

from ...engine.host import Host
from ...engine.plan import History, PlanBuilder
from ...engine.predicted_host import deferred
from ...engine.step import Effect
from ...engine.unit_names import NVIDIA_DRIVER as UNIT
from ...nvidia.driver import module_file_names
from ...nvidia.package_choice import kernel_images
from ...system.packages.index import not_offered, offers, refresh
from ...system.packages.install import InstallRequest, install_packages
from ...system.packages.model import Offer, Packages, Wanted, version_key
from ...system.packages.probe import probe_packages
from .choice import Installation
from .kernel_packages import find_headers, headers_package
from .packages import dkms_build
from .target import MODULE_NAMES

GROUP = "headers"
KERNEL_PACKAGES = ("linux-image-*", "linux-headers-*")
WITHOUT_HEADERS = re.compile(r"-dbg(sym)?$|^extra-|-signed-template$")  # metapackages that are not kernels


class Kernel(NamedTuple):
    """An installed kernel that is newer than the running one. `has_module` may raise on use in check mode."""

    release: str
    has_headers: bool
    has_module: bool


class Kernels(NamedTuple):
    """The packages of the kernels, the kernels that may boot next, and whether DKMS builds the driver for them."""

    packages: Packages
    newer: tuple[Kernel, ...] = ()
    uses_dkms: bool = False
    may_add_kernel: bool = True


def uses_dkms(packages: Packages) -> bool:
    """Return whether DKMS builds the installed driver."""
    return any("dkms" in name and "no-dkms" not in name for name in packages.installed)


def has_module(host: Host, kernel: str) -> bool:
    """Return whether a kernel has a module file of the driver."""
    return any(host.ask(("modinfo", "-k", kernel, name)).rc == 0 for name in module_file_names(host, MODULE_NAMES))


def probe_kernels(host: Host, installation: Installation, may_add_kernel: bool) -> Kernels:
    """Read the kernels. One that was removed leaves its folder behind, but not its modules.order."""
    packages = installation.packages
    if not uses_dkms(packages):
        return Kernels(packages)
    newer = tuple(
        Kernel(name, host.exists(f"/lib/modules/{name}/build"), deferred(has_module, host, name))
        for name in host.names("/lib/modules")
        if version_key(name) > version_key(installation.release) and host.exists(f"/lib/modules/{name}/modules.order")
    )
    if packages.manager == "apt":
        packages = probe_packages(host, KERNEL_PACKAGES, UNIT)
    return Kernels(packages, newer, True, may_add_kernel)


def plan_headers(builder: PlanBuilder, kernels: Kernels, history: History) -> None:
    """Plan the missing headers, or else the missing modules, in their own step group."""
    if not kernels.uses_dkms:
        if any(name.startswith("linux-modules-nvidia-") for name in kernels.packages.installed):
            builder.advise(
                "The driver's module is prebuilt, and that of a new kernel may need a newer driver than the locked "
                "one. Lock the kernel's metapackage too, or update both together."
            )
        return
    with builder.group(GROUP):
        missing = _missing_metapackages(kernels.packages)
        if missing and not (kernels.may_add_kernel or kernels.packages.distribution.is_ubuntu):
            missing = _without_new_kernels(builder, kernels.packages, missing, history)
        if missing or not all(kernel.has_headers for kernel in kernels.newer):
            _install_headers(builder, kernels, missing, history)
            return
        builder.add(*(dkms_build(kernel.release) for kernel in kernels.newer if not kernel.has_module))


def _missing_metapackages(packages: Packages) -> list[Wanted]:
    """Return the headers' metapackage for each of apt's kernel metapackages that lacks it."""
    missing = []
    for flavour, version in kernel_images(packages).items():
        name = f"linux-headers-{flavour}"
        if not WITHOUT_HEADERS.search(flavour) and name not in packages.installed:
            missing.append(Wanted(name, version))
    return missing


def _without_new_kernels(
    builder: PlanBuilder, packages: Packages, metapackages: list[Wanted], history: History
) -> list[Wanted]:
    """Return the metapackages that are offered for the installed kernel. Debian's headers depend on their kernel."""
    offered = offers(packages, history, tuple(wanted.name for wanted in metapackages), every=False)
    fitting = [wanted for wanted in metapackages if Offer(*wanted) in offered]
    builder.advise(
        *(
            f"Skipped {wanted.name}, which would bring a newer kernel, because allow_new_kernel is false. After the "
            "next kernel update, converge the host before you reboot it."
            for wanted in metapackages
            if wanted not in fitting
        )
    )
    return fitting


def _install_headers(builder: PlanBuilder, kernels: Kernels, metapackages: list[Wanted], history: History) -> None:
    """Install the metapackages, at their kernel's version if it is offered, and the headers of each newer kernel."""
    packages = kernels.packages
    refreshed = refresh(builder, packages, history)
    usual = _usual_headers(kernels)
    found = _offered_headers(packages, history, usual, metapackages)
    wanted = tuple(filter(None, found.values()))
    if wanted:
        effects = [Effect("file", f"/lib/modules/{release}/build/Makefile") for release in usual if found[release]]
        effects += [Effect("program", f"modinfo -k {release}", "the headers are installed") for release in usual]
        request = InstallRequest(unlocked=wanted, effects=tuple(effects), may_add_kernel=True, barrier=True)
        if install_packages(builder, packages, history, request).planned:
            return
    lacking = ", ".join(
        name for name, package in found.items() if package is None or package.name in packages.installed
    )
    if lacking:
        message = (
            f"{UNIT}: Cannot install the headers for {lacking}, so that kernel would boot without the driver. Add its "
            "headers to the repositories, reinstall them, or remove the kernel."
        )
        not_offered(builder, f"Install the headers for {lacking}", message, refreshed)


def _usual_headers(kernels: Kernels) -> dict[str, Wanted]:
    """Return the usual package with the headers of each newer kernel that lacks them, by release."""
    return {
        kernel.release: package
        for kernel in kernels.newer
        if not kernel.has_headers and (package := headers_package(kernels.packages.distribution, kernel.release))
    }


def _offered_headers(
    packages: Packages, history: History, usual: dict[str, Wanted], metapackages: list[Wanted]
) -> dict[str, Wanted | None]:
    """Return the offered headers, or None, for each kernel's release and each kernel metapackage's name."""
    names = tuple(dict.fromkeys(wanted.name for wanted in (*metapackages, *usual.values())))
    offered = offers(packages, history, names, every=False)
    found = {release: find_headers(packages, history, release, package, offered) for release, package in usual.items()}
    for name, version in metapackages:
        image = name.replace("headers", "image")
        versions = [offer.version for offer in offered if offer.name == name]
        if version in versions:
            found[image] = Wanted(name, version)
        elif versions:
            found[image] = Wanted(name)
        else:
            found[image] = None
    return found
