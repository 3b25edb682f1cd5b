# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Gather the loaded NVIDIA driver: its branch, flavour, packager, components, locks and source."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress

from ...engine.findings import Applied, Findings, Part, left_out
from ...engine.host import Host
from ...engine.plan import History
from ...errors import BcdError
from ...nvidia.driver import OPEN, library_version, loaded_driver
from ...nvidia.packages.companions import FABRIC, driver_names
from ...nvidia.packages.kernel_lock import is_locked_by_site, is_prebuilt, read_packages
from ...nvidia.packages.lineage import installed_packager, stem_of
from ...nvidia.packages.names import COMPONENTS, NVIDIA, component_packages
from ...nvidia.packages.packagers import SETTING_OF, present_packager
from ...nvidia.packages.repositories import driver_repository
from ...nvidia.packages.retired_branch import BRANCH_CHECKED
from ...nvidia.packages.waiting_kernel import CHECKED
from ...nvidia.persistence import SETTING as PERSISTENCE_MODE
from ...nvidia.persistence import read_modes
from ...system.distribution import distribution
from ...system.kernel import initramfs
from ...system.packages.gathering import gather_locks, gather_repository
from ...system.packages.probe import probe_packages
from .components import missing_components
from .foreign import foreign_driver
from .headers import ATTEMPT
from .persistence import HARMLESS
from .probe import read_module_file
from .settings import AUTO
from .source import SOURCE
from .successors import versions_before_change
from .target import branch_of
from .upkeep import BLACKLIST

FOREIGN = "A new host gets the driver from its own sources, and without components, unless you set those."
KERNEL_LOCK = "The site has locked the kernel, which bcd does only for a prebuilt module. Lock it on a new host too."


def gather(host: Host, applied: Applied) -> Findings:
    """Propose the loaded driver by its branch, also in place of an applied `auto`. Other applied settings are kept."""
    findings = Findings(harmless=(BLACKLIST, initramfs.FOLLOW_UP, ATTEMPT, BRANCH_CHECKED, CHECKED, *HARMLESS))
    driver = loaded_driver(host)
    if driver is None:
        library = library_version(host)
        if library and applied is None:
            return findings._replace(notes=(left_out("the unit", f"Driver {library} is installed, but not loaded."),))
        return findings
    kept = {name: value for name, value in (applied or {}).items() if name not in ("version", "hold", "packager")}
    findings = findings._replace(
        base={**kept, "branch": branch_of(driver.version), "open": driver.flavour == OPEN},
        ignores_applied=kept.get("branch") == AUTO,
    )
    if distribution(host).is_known:
        findings = findings.plus(*_gather_packages(host, driver.version, applied))
    if applied is None:
        findings = findings.plus(_gather_persistence(host))
    return findings


def _gather_packages(host: Host, version: str, applied: Applied) -> Iterator[Findings]:
    """The last applied settings are the site's choice of a source, so that then needs no note."""
    packages = read_packages(host)
    fabric = {package.name for package in FABRIC.installed(packages.installed)}  # its own unit locks it
    own = {name: packages.version(name) for name in driver_names(packages.installed, version) if name not in fabric}
    locks = gather_locks(packages, own, applied)
    yield locks
    yield _gather_components(host, version)
    if packager := present_packager(packages.distribution, versions_before_change(packages, History())):
        yield Findings((Part("packager", {"packager": SETTING_OF[packager]}),))
    if applied is not None:
        return
    if is_locked_by_site(packages, History()) and not (locks.parts and is_prebuilt(packages.installed)):
        yield Findings(notes=(left_out("holdKernel", KERNEL_LOCK),))
    if foreign := foreign_driver(host, packages, version, read_module_file(host)):
        yield Findings(notes=(left_out("components and repository", f"{foreign.origin} {FOREIGN}"),))
    elif installed_packager(packages.distribution, own) in ("", NVIDIA):
        yield gather_repository(host, SOURCE, driver_repository(packages.distribution), packages)


def _gather_components(host: Host, version: str) -> Findings:
    """Propose each component whose main package is installed. The plan rejects one that lacks another package."""
    distro = distribution(host)
    globs = tuple(f"{stem_of(name)}*" for name in component_packages(distro, COMPONENTS))
    installed = probe_packages(host, globs, SOURCE.unit).installed
    parts = []
    for component in COMPONENTS:
        names = component_packages(distro, [component])
        main = names if component == "video" else names[:1]  # NVDEC works without NVENC
        if missing_components(main, installed, version) != main:
            parts.append(Part(f"{component} of components", {"components": [component]}, adds_to_applied=True))
    return Findings(tuple(parts))


def _gather_persistence(host: Host) -> Findings:
    """A mode that is off gets only a note: that is Ubuntu's default, and rarely the site's choice."""
    with suppress(BcdError):  # the units that need the GPUs report this
        if any(on is False for _gpu, on in read_modes(host)):
            reason = "The mode is off, but bcd's default is on. To keep it off, set it to false."
            return Findings(notes=(left_out(PERSISTENCE_MODE, reason),))
    return Findings()
