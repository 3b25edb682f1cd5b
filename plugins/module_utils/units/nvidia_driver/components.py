# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Add the parts that a driver lacks: nvidia-smi, and the components video, graphics and display."""

from __future__ import annotations

from collections.abc import Mapping

from ...engine.plan import History, PlanBuilder
from ...engine.unit_names import NVIDIA_DRIVER as UNIT
from ...nvidia.packages.choice import Choice
from ...nvidia.packages.lineage import installed_packager, stem_of
from ...nvidia.packages.names import SMI_PACKAGES, PackageSet, component_packages, smi_packages, ubuntu_packager
from ...system.distribution import Distribution
from ...system.packages.backends import is_installed
from ...system.packages.index import not_offered, refresh
from ...system.packages.install import InstallRequest, install_packages
from ...system.packages.inventory import read_inventory
from ...system.packages.model import Package, Packages, Wanted, is_driver_version, upstream
from .choice import Installation
from .successors import DRIVER_GLOBS, find_successors, versions_before_change
from .target import branch_of

GROUP = "components"


def missing_components(names: tuple[str, ...], installed: Mapping[str, Package], version: str) -> tuple[str, ...]:
    """Return those of `component_packages` that are not installed at the driver's version."""
    present = {
        stem_of(name) for name, package in installed.items() if package.whole and upstream(package.version) == version
    }
    return tuple(name for name in names if stem_of(name) not in present)


def missing_defaults(
    distribution: Distribution, installed: Mapping[str, Package], version: str, *, has_smi: bool, drives_desktop: bool
) -> tuple[str, ...]:
    """Return the packages that the driver needs although no setting asks for them. A foreign driver gets none."""
    driver = {name: package.version for name, package in installed.items() if upstream(package.version) == version}
    if not driver:
        return ()
    names: tuple[str, ...] = ()
    if not has_smi:
        packager = installed_packager(distribution, driver) or ubuntu_packager(*max(driver.items()))
        names += smi_packages(distribution, packager, branch_of(version))
    x_driver = component_packages(distribution, ["display"])[:1]
    if drives_desktop and missing_components(x_driver, installed, version):
        names += component_packages(distribution, ["display", "graphics"])
    return missing_components(names, installed, version)


def find_components(
    builder: PlanBuilder, names: tuple[str, ...], choice: Choice, packages: Packages, history: History, refreshed: str
) -> tuple[Wanted, ...] | None:
    """Return the named packages as the chosen driver has them. If one is not offered, report that and return None."""
    found = find_successors(names, choice, False, packages, history)
    lacking = ", ".join(stem_of(name) for name in names if name not in found)
    if not lacking:
        return tuple(found.values())
    lacks_smi = any(name in SMI_PACKAGES and name not in found for name in names)
    alternative = "" if lacks_smi else ", or change components"
    message = (
        f"{UNIT}: No repository on this host ({packages.distribution.words}) provides {lacking} for driver "
        f"{choice.version}. Instead of branch, set version to a driver that the repositories offer{alternative}."
    )
    not_offered(builder, f"Install {lacking}", message, refreshed)
    return None


def _is_leftover(package: Package, version: str) -> bool:
    is_library = package.name.startswith("libnvidia-") and is_driver_version(package.version)
    return is_library and upstream(package.version) != version


def _without_unavailable_display(
    builder: PlanBuilder, names: tuple[str, ...], choice: Choice, packages: Packages, history: History
) -> tuple[str, ...]:
    """Return the names that are worth a refresh of the index. A default must not fail or change every pass."""
    display = [name for name in names if name not in SMI_PACKAGES]
    found = find_successors(display, choice, False, packages, history)
    if len(found) < len(display):
        builder.warn(
            f"{UNIT}: A GPU drives this host's desktop, but the package index has no X driver for {choice.version}. "
            "Instead of branch, set version to one that the repositories offer, or set components to [] to do without."
        )
    elif not all(is_installed(packages, want) for want in found.values()):
        return names
    return tuple(name for name in names if name in SMI_PACKAGES)


def plan_components(
    builder: PlanBuilder, names: tuple[str, ...], installation: Installation, history: History, *, is_default: bool
) -> None:
    """Add packages to the installed driver. Its version stays, so running work is not disturbed.

    `is_default` means that the components are there for a desktop, and not because of the setting.
    """
    packages = installation.packages
    version = installation.library or ""
    driver = [
        Wanted(name, package.version)
        for name, package in packages.installed.items()
        if upstream(package.version) == version
    ]
    if installation.foreign:  # see `unmet_settings`
        return
    if not driver:
        builder.wait_for_site(
            f"{UNIT}: Cannot add components, because no installed package has the driver's version {version}.\n"
            "Reinstall the driver, or set components to []."
        )
        return
    packager = installed_packager(packages.distribution, versions_before_change(packages, history))
    choice = Choice(PackageSet("", (), packager=packager), tuple(sorted(driver)), version)
    if is_default:
        names = _without_unavailable_display(builder, names, choice, packages, history)
    if not names:
        return
    with builder.group(GROUP):
        wanted = find_components(builder, names, choice, packages, history, refresh(builder, packages, history))
        if wanted:
            # A component that was removed may have left some of an older driver's libraries.
            installed = read_inventory(packages, history, DRIVER_GLOBS).packages
            old = tuple(name for name, package in installed.items() if _is_leftover(package, version))
            install_packages(builder, packages, history, InstallRequest(unlocked=wanted, may_go=old, barrier=True))
