# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Add the optional parts of the driver that `components` asks for: video, graphics and the X driver."""

from __future__ import annotations

from collections.abc import Mapping

from ...engine.plan import History, PlanBuilder
from ...engine.unit_names import NVIDIA_DRIVER as UNIT
from ...nvidia.package_choice import Choice
from ...nvidia.package_lineage import installed_packager, stem_of
from ...nvidia.package_names import PackageSet
from ...system.packages.index import not_offered, refresh
from ...system.packages.install import InstallRequest, install_packages
from ...system.packages.inventory import read_inventory
from ...system.packages.model import Package, Packages, Wanted, is_driver_version, upstream
from .choice import Installation
from .successors import DRIVER_GLOBS, find_successors, versions_before_change

GROUP = "components"


def missing_components(names: tuple[str, ...], installed: Mapping[str, Package], version: str) -> tuple[str, ...]:
    """Return those of `component_packages` that are not installed at the driver's version."""
    present = {
        stem_of(name) for name, package in installed.items() if package.whole and upstream(package.version) == version
    }
    return tuple(name for name in names if stem_of(name) not in present)


def find_components(
    builder: PlanBuilder, names: tuple[str, ...], choice: Choice, packages: Packages, history: History, refreshed: str
) -> tuple[Wanted, ...] | None:
    """Return the named packages as the chosen driver has them. If one is not offered, report that and return None."""
    found = find_successors(names, choice, False, packages, history)
    lacking = ", ".join(stem_of(name) for name in names if name not in found)
    if not lacking:
        return tuple(found.values())
    message = (
        f"{UNIT}: No repository on this host ({packages.distribution.words}) provides {lacking} for driver "
        f"{choice.version}. Set version to a driver that the repositories offer, or change components."
    )
    not_offered(builder, f"Install {lacking}", message, refreshed)
    return None


def _is_leftover(package: Package, version: str) -> bool:
    is_library = package.name.startswith("libnvidia-") and is_driver_version(package.version)
    return is_library and upstream(package.version) != version


def plan_components(builder: PlanBuilder, names: tuple[str, ...], installation: Installation, history: History) -> None:
    """Add packages to the installed driver. Its version stays, so running work is not disturbed."""
    packages, version = installation.packages, installation.library or ""
    driver = [
        Wanted(name, package.version)
        for name, package in packages.installed.items()
        if upstream(package.version) == version
    ]
    if installation.foreign or not driver:
        builder.warn(f"{UNIT}: Ignored components, because the driver does not come from known packages.")
        return
    packager = installed_packager(packages.distribution, versions_before_change(packages, history))
    choice = Choice(PackageSet("", (), packager=packager), tuple(sorted(driver)), version)
    with builder.group(GROUP):
        wanted = find_components(builder, names, choice, packages, history, refresh(builder, packages, history))
        if wanted:
            # Where an earlier release removed a component, it may have left some of the old driver's libraries.
            installed = read_inventory(packages, history, DRIVER_GLOBS).packages
            old = tuple(name for name, package in installed.items() if _is_leftover(package, version))
            install_packages(builder, packages, history, InstallRequest(unlocked=wanted, may_go=old, barrier=True))
