# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The package source of the driver, which its companions use too. It is added if any of them needs it."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from ...engine.host import Host
from ...engine.plan import History
from ...engine.predicted_host import deferred, is_known
from ...engine.unit_names import FABRIC_MANAGER, NVIDIA_DRIVER
from ...nvidia.driver import OPEN
from ...nvidia.fabric import Board, read_board
from ...nvidia.packages import companion_builds
from ...nvidia.packages.choice import Choice, candidate_names, choose
from ...nvidia.packages.companions import FABRIC, NVLSM, left_behind
from ...nvidia.packages.globs import package_globs
from ...nvidia.packages.lineage import continuing_sets, installed_packager
from ...nvidia.packages.names import NVIDIA, ubuntu_packager
from ...nvidia.packages.repositories import DRIVER_SOURCE, driver_repository
from ...system.distribution import distribution
from ...system.kernel.modules import running_release
from ...system.packages.index import is_fresh
from ...system.packages.model import Package, Packages
from ...system.packages.probe import probe_packages
from ...system.packages.repository import Repository
from ...system.packages.sources import Request, SourceState, indexed_offers, probe_source
from .companions import Companions, is_of_ubuntu
from .successors import versions_before_change
from .target import Target

SOURCE = DRIVER_SOURCE


class InstalledDriver(NamedTuple):
    """The requested driver once it is installed: its version, and its main packages and companions."""

    version: str
    packages: Mapping[str, Package]


def source_request(
    host: Host,
    setting: Repository,
    target: Target,
    driver: InstalledDriver | None,
    companions: Companions,
    history: History,
) -> Request:
    """Return the request for a source of the target. For an installed driver, any version of its branch will do.

    A source that only fabric-manager needs is added after the driver, which so comes from the host's own sources.
    """

    def is_offered(packages: Packages) -> bool:
        if driver is None:
            if not setting.url and _lacks_distributions_driver(host, packages, target):
                return True  # NVIDIA's repository would not help
            return bool(target.branch) and _offers_new_driver(host, packages, target, companions, history)
        # Ubuntu's archive drops old branches, which is no reason to move an installed driver to NVIDIA's packages.
        stays = packages.distribution.is_ubuntu and not setting.url
        if not stays and offered_driver(host, packages, target, "", {}) is None:
            return False
        return _offers_companions(host, packages, driver, companions, _managed_board(host, history))

    return Request(setting, driver_repository, is_offered, installs=driver is None)


def _lacks_distributions_driver(host: Host, packages: Packages, target: Target) -> bool:
    if not target.packagers or NVIDIA in target.packagers:
        return False
    return not target.branch or offered_driver(host, packages, target, target.version, {}) is None


def probe_for_last_resort(host: Host, request: Request, history: History) -> SourceState:
    """Probe the source for a host whose own driver is the last resort.

    That driver will do only if the repository is not known or is turned off.
    """
    repository = request.setting.completed_by(request.vendor(distribution(host)))
    if repository.url and repository.key and repository.fingerprint:
        source = probe_source(host, SOURCE, request._replace(is_offered=lambda _packages: False), history)
        if not source.turned_off:
            return source
    return probe_source(host, SOURCE, request, history)


def is_unread(source: SourceState, history: History) -> bool:
    """Return whether a needed source may have packages that the index does not show yet."""
    if source.repository is None:
        return False
    is_defined = SOURCE.path(source.packages.manager) in source.files
    return not (is_defined and is_fresh(source.packages, history)) or SOURCE.follow_up in history.follow_ups


def _offers_new_driver(
    host: Host, packages: Packages, target: Target, companions: Companions, history: History
) -> bool:
    """Return whether the index offers the target, and the needed companions at its version."""
    before = versions_before_change(probe_packages(host, package_globs(host), NVIDIA_DRIVER), history)
    choice = offered_driver(host, packages, target, target.version, before)
    if choice is None:
        return False
    return _offers_companions(host, packages, _as_installed(choice), companions, Board())


def offers_fabric_manager(host: Host, packages: Packages, choice: Choice, history: History) -> bool:
    """Return whether the index offers Fabric Manager for a first driver, or the host does not need it."""
    return _offers_companions(host, packages, _as_installed(choice), Companions(), _managed_board(host, history))


def _as_installed(choice: Choice) -> InstalledDriver:
    return InstalledDriver(choice.version, {name: Package(name, version) for name, version in choice.wanted})


def _offers_companions(
    host: Host, packages: Packages, driver: InstalledDriver, companions: Companions, board: Board
) -> bool:
    """Return whether the index offers the packages that the needed services and the board lack for this driver."""
    version, installed = driver
    if companions.packages:
        installed = companions.packages.installed
    lacking = {companion for companion in left_behind(installed, version) if companion.service in companions.needed}
    if board.is_switched and not FABRIC.matching(installed, version):
        lacking.add(FABRIC)
    for companion in sorted(lacking):
        offered = indexed_offers(host, packages.manager, companion.names(version), every=True)
        if companion is FABRIC and packages.distribution.is_ubuntu and not is_of_ubuntu(driver.packages):
            # Ubuntu's build depends on its server series, which would replace this driver.
            offered = tuple(offer for offer in offered if ubuntu_packager(*offer) == NVIDIA)
        if not companion_builds.is_offered(companion, offered, version):
            return False
    if board.is_switched and board.managers:
        return NVLSM in installed or _has_nvlsm(host, packages)
    return True


def offered_driver(
    host: Host, packages: Packages, target: Target, version: str, before: Mapping[str, str], *, signed: bool = False
) -> Choice | None:
    """Return the driver of the target's branch that the index would install over the packages `before`, or None."""
    is_open = target.flavour == OPEN
    kernel = running_release(host)
    packagers = target.packagers
    if not packagers and installed_packager(packages.distribution, before) == NVIDIA:
        packagers = (NVIDIA,)
    sets = continuing_sets(packages.distribution, before, target.branch, is_open, kernel, signed, packagers)
    sets = tuple(package_set for package_set in sets if not packagers or package_set.packager in packagers)
    if not sets:
        return None
    streams = any(package_set.stream for package_set in sets)
    offered = indexed_offers(host, packages.manager, candidate_names(sets), every=streams)
    return choose(sets, target.site.allowed(offered, packages.manager, host.ask), packages, target.branch, version)


def _managed_board(host: Host, history: History) -> Board:
    """Return the board if fabric-manager is meant to run on it, or else an empty one.

    This unit's own module cannot know what follows. There, an NVLink 5 board counts: it is useless without nvlsm.
    """
    is_managed = FABRIC_MANAGER in (*history.applied, *history.given.units)
    board = deferred(read_board, host) if is_managed or not history.given.units else Board()
    return board if is_known(board) and (is_managed or board.managers) else Board()


def _has_nvlsm(host: Host, packages: Packages) -> bool:
    """Return whether nvlsm is offered, or was installed without Fabric Manager."""
    offered = indexed_offers(host, packages.manager, (NVLSM,), every=True)
    return bool(offered) or NVLSM in probe_packages(host, (NVLSM,), NVIDIA_DRIVER).installed
