# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keep an installed Fabric Manager and IMEX at the driver's version, and their services as they were.

They change in the driver's own transaction, so the disk is consistent whenever the host reboots. `catch_up` moves those
that dnf cannot rename there, and those that someone else left behind. None is installed that the host does not have.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from ...engine.codes import Disruption
from ...engine.host import Host
from ...engine.plan import History, PlanBuilder, follow_up, follow_ups
from ...engine.step import unknown_step
from ...engine.unit_names import FABRIC_MANAGER as FABRIC_UNIT
from ...engine.unit_names import NVIDIA_DRIVER as UNIT
from ...nvidia.fabric import read_board
from ...nvidia.packages.choice import Choice
from ...nvidia.packages.companion_builds import (
    Moves,
    describe_offers,
    due_moves,
    is_ubuntus_build,
    moves_to,
    newest_build,
    nvlsm_upgrade,
)
from ...nvidia.packages.companions import (
    COMPANIONS,
    FABRIC,
    FABRIC_MANAGER,
    GLOBS,
    IMEX,
    NVLSM,
    Companion,
    left_behind,
)
from ...nvidia.packages.globs import companion_globs, package_globs
from ...system.distribution import distribution
from ...system.packages.backends import backend_for
from ...system.packages.index import not_offered, offers, refresh
from ...system.packages.install import InstallRequest, install_packages
from ...system.packages.locks import packages_with_locks
from ...system.packages.model import Offer, Order, Package, Packages
from ...system.packages.preview import preview
from ...system.systemd.model import Service
from ...system.systemd.probe import probe_service
from ...system.systemd.steps import control

GROUP = "companions"  # of their packages and their starts, so that none is started before it has been replaced
SERVICES = (FABRIC_MANAGER, IMEX)
VERBS = {"enabled": "enable", "disabled": "disable"}


class Companions(NamedTuple):
    """The companions' packages, with the driver's, and their services by name. They are read only if one may change.

    `needed` has the services without which the host's jobs cannot run. `leaves_fabric` means that Fabric Manager
    and what goes with it are left to the fabric-manager unit, after the reboot. `only_downloads` means that the
    driver's transaction will not run, so it can include dnf's renames. With `changes_packager`, an installed name has
    no precedence over the new packager's.
    """

    packages: Packages | None = None
    services: Mapping[str, Service] = {}
    needed: frozenset[str] = frozenset()
    leaves_fabric: bool = False
    only_downloads: bool = False
    changes_packager: bool = False


def probe_companions(host: Host) -> Companions:
    """Read the companions, if the host has any."""
    if not (companion_globs(host) and distribution(host).is_known):
        return Companions()
    services = {name: probe_service(host, f"{name}.service") for name in SERVICES}
    board = read_board(host)
    # On a rack, Slurm's prolog or NVIDIA's DRA driver may start IMEX for each job.
    by_board = {FABRIC_MANAGER: board.is_switched and not services[FABRIC_MANAGER].is_masked, IMEX: bool(board.racks)}
    needed = frozenset(name for name, service in services.items() if service.runs or by_board[name])
    return Companions(packages_with_locks(host, package_globs(host), UNIT), services, needed)


def has_stray_service(installed: Mapping[str, Package], version: str) -> bool:
    """Return whether Fabric Manager or IMEX is installed at another version than the driver."""
    return any(companion.service for companion in left_behind(installed, version))


def moving_companions(observed: Companions, choice: Choice) -> tuple[Companion, ...]:
    """Return the installed companions that have another version than the chosen driver, or its old packager's build."""
    if observed.packages is None:
        return ()
    behind = left_behind(observed.packages.installed, choice.version)
    if not choice.changes_packager:
        return behind
    of_ubuntu = is_of_ubuntu(choice.set.driver)
    return tuple(it for it in COMPANIONS if it in behind or not _keeps_packager(it, observed.packages, of_ubuntu))


def with_companions(
    builder: PlanBuilder, choice: Choice, observed: Companions, history: History, refreshed: str
) -> Choice | None:
    """Add the companions to the driver's packages. Return None, and report why, if one that is needed has no match."""
    packages = observed.packages
    if packages is None:
        return choice
    of_ubuntu = is_of_ubuntu(choice.set.driver)
    behind = moving_companions(observed, choice)
    observed = observed._replace(changes_packager=choice.changes_packager)
    moves, is_complete = _find_moves(builder, observed, history, behind, choice.version, of_ubuntu, refreshed)
    if not is_complete:
        return None
    if not observed.only_downloads:
        moves = _joining_moves(choice, packages, history, moves)
    return _with_moves(choice, moves)


def with_removed_companions(choice: Choice, before: Mapping[str, str], packages: Packages, history: History) -> Choice:
    """Add those that an interrupted transaction removed to split or rejoin them. The others have plain successors."""
    earlier = {name: Package(name, version) for name, version in before.items()}
    of_ubuntu = is_of_ubuntu(choice.set.driver)
    for companion in COMPANIONS:
        is_removed = companion.installed(earlier) and not companion.installed(choice.installed)
        if is_removed and (companion.is_split(choice.version) or companion.daemon in earlier):
            names = companion.names(choice.version, of_ubuntu)
            offered = offers(packages, history, names)
            build = newest_build(names, offered, choice.version, of_ubuntu)
            choice = _with_moves(choice, moves_to(companion, build, packages, history, offered))
    return choice


def _with_moves(choice: Choice, moves: Moves) -> Choice:
    conflicts = (*choice.set.conflicts, *(name for old in moves.values() for name in old))
    moving = {want.name for want in moves}
    return choice._replace(
        wanted=(*choice.wanted, *moves),
        unlocked=tuple(want for want in choice.unlocked if want.name not in moving),
        set=choice.set._replace(conflicts=conflicts),
    )


def _joining_moves(choice: Choice, packages: Packages, history: History, moves: Moves) -> Moves:
    """Return the moves for the driver's transaction. A rename joins it if its relations remove the old name."""
    plain = _without_swaps(packages, moves)
    if plain == moves:
        return moves
    whole = _with_moves(choice, moves)
    order = Order(
        (*whole.wanted, *whole.unlocked), whole.set.conflicts, unlocks=True, any_stream=bool(whole.set.stream)
    )
    found = preview(packages, history, order)
    if found is None:
        return plain
    return {want: old for want, old in moves.items() if set(old) <= set(found.outgoing)}


def catch_up(
    builder: PlanBuilder, observed: Companions, history: History, version: str, is_loaded: bool, with_driver: bool
) -> bool:
    """Move the companions to the version of the driver on disk, one transaction a round. Return whether one is planned.

    Once that driver is loaded, an applied fabric-manager unit moves Fabric Manager itself. `with_driver` means
    that `with_companions` plans in this round too, which leaves only dnf's renames.
    """
    packages = observed.packages
    if packages is None or GROUP in history.failed or packages.distribution.image:
        return False
    if with_driver and not backend_for(packages.manager).swaps_renames:
        return False
    behind = _due_companions(packages, history, version, is_loaded)
    if not behind:
        return False
    with builder.group(GROUP):
        refreshed = ""
        if _needed(observed, behind):
            refreshed = refresh(builder, packages, history)
        of_ubuntu = is_of_ubuntu(packages.installed)
        moves, _is_complete = _find_moves(builder, observed, history, behind, version, of_ubuntu, refreshed)
        if not moves or (with_driver and _without_swaps(packages, moves)):
            return False
        request = _next_request(packages, moves)._replace(
            disruption=_disruption(observed, behind), schedules=service_follow_ups(observed, history, behind)
        )
        if install_packages(builder, packages, history, request).planned:  # only check mode passes the barrier
            builder.add(unknown_step("Restore the services", "their packages' scripts have run"))
            return True
    return False


def _due_companions(packages: Packages, history: History, version: str, is_loaded: bool) -> tuple[Companion, ...]:
    """Return the companions that this unit has to move. Under the loaded driver, libraries move only with a service."""
    behind = left_behind(packages.installed, version)
    if not is_loaded:
        return behind
    if FABRIC_UNIT in history.applied:
        behind = tuple(companion for companion in behind if companion is not FABRIC)
    if any(companion.service for companion in behind):
        return behind
    return ()


def _next_request(packages: Packages, moves: Moves) -> InstallRequest:
    """Return the request for all the moves that fit into one transaction, or else for the first swap."""
    together = _without_swaps(packages, moves)
    chosen = together or dict(list(moves.items())[:1])
    return InstallRequest(
        tuple(chosen),
        may_go=(*GLOBS, "cuda-drivers-fabricmanager*"),
        instead_of=tuple(name for old_names in chosen.values() for name in old_names),
        renamed=not together,
        barrier=True,
    )


def _disruption(observed: Companions, moving: tuple[Companion, ...]) -> Disruption:
    if any(companion.service and observed.services[companion.service].runs for companion in moving):
        return "gpu"
    return "none"


def require_offered(builder: PlanBuilder, observed: Companions, history: History, version: str) -> None:
    """Report each needed companion that `catch_up` could not move to the version of the driver on disk."""
    packages = observed.packages
    if packages is None or packages.distribution.image:
        return
    behind = _needed(observed, left_behind(packages.installed, version))
    if behind:
        refreshed = refresh(builder, packages, history)
        _find_moves(builder, observed, history, behind, version, is_of_ubuntu(packages.installed), refreshed)


def _needed(observed: Companions, companions: tuple[Companion, ...]) -> tuple[Companion, ...]:
    return tuple(companion for companion in companions if companion.service in observed.needed)


def is_of_ubuntu(names: Iterable[str]) -> bool:
    """Return whether these packages are those of a server driver from Ubuntu's archive."""
    return any("-server" in name for name in names)


def _without_swaps(packages: Packages, moves: Moves) -> Moves:
    """Return the moves that can share a transaction.

    dnf removes a package beside an installation only if the two declare a conflict, and some do not.
    """
    if backend_for(packages.manager).swaps_renames:
        return {want: old_names for want, old_names in moves.items() if not old_names}
    return moves


def _find_moves(
    builder: PlanBuilder,
    observed: Companions,
    history: History,
    behind: tuple[Companion, ...],
    version: str,
    of_ubuntu: bool,
    refreshed: str,
) -> tuple[Moves, bool]:
    """Return the moves of the companions that are behind, and whether all needed ones are offered."""
    packages = observed.packages
    if packages is None or not behind:
        return {}, True
    names = [name for companion in behind for name in companion.names(version, of_ubuntu)]
    offered = offers(packages, history, (*names, NVLSM))
    if not of_ubuntu:  # Ubuntu's Fabric Manager depends on its server series
        offered = tuple(
            it for it in offered if not (it.name.startswith(FABRIC_MANAGER) and is_ubuntus_build(it.version))
        )
    moves: Moves = {}
    is_complete = True
    for companion in behind:
        candidates = companion.names(version, of_ubuntu)
        if not companion.is_split(version) and not observed.changes_packager:
            candidates = tuple(sorted(candidates, key=lambda name: name not in packages.installed))
        own = moves_to(companion, newest_build(candidates, offered, version, of_ubuntu), packages, history, offered)
        if own:
            if observed.leaves_fabric and companion.service != IMEX:
                continue
            if companion is FABRIC:
                moves.update(dict.fromkeys(nvlsm_upgrade(packages, history, offered), ()))
            moves.update(due_moves(own, packages))
        elif companion.service in observed.needed:
            message = f"{UNIT}: {_describe_gap(companion, packages, offered, version)}"
            not_offered(builder, f"Install {companion.title} {version}", message, refreshed)
            is_complete = False
        else:
            builder.advise(_describe_gap(companion, packages, offered, version))
    return moves, is_complete


def _keeps_packager(companion: Companion, packages: Packages, of_ubuntu: bool) -> bool:
    return all(is_ubuntus_build(package.version) == of_ubuntu for package in companion.installed(packages.installed))


def _describe_gap(companion: Companion, packages: Packages, offered: tuple[Offer, ...], version: str) -> str:
    installed = ", ".join(f"{package.name} {package.version}" for package in companion.installed(packages.installed))
    available = describe_offers(companion, offered, version, packages.manager)
    return (
        f"{companion.title} ({installed}) must match driver {version}, but no repository on this host provides that "
        f"version. {available} Set version to one of them instead of branch, set repository, or remove the package."
    )


def service_follow_ups(observed: Companions, history: History, moving: tuple[Companion, ...]) -> tuple[str, ...]:
    """Return the follow-ups that undo what the packages' scripts may do to the services of these companions."""
    names = []
    for companion in moving:
        name = companion.service
        if not name or observed.services[name].is_masked:
            continue
        service = observed.services[name]
        is_started_later = companion is FABRIC and _is_left_to_fabric_unit(observed, history)
        if service.runs:  # the reload stops it even if a script already has, or has left it restarting
            names.append(follow_up("stop", name))
        if service.runs and not is_started_later:
            names.append(follow_up("start", name))
        # After an interrupted transaction, the first record is the true one.
        if service.enabled in VERBS and not any(follow_up(verb, name) in history.follow_ups for verb in VERBS.values()):
            names.append(follow_up(VERBS[service.enabled], name))
    return tuple(names)


def _is_left_to_fabric_unit(observed: Companions, history: History) -> bool:
    """Return whether the fabric-manager unit starts its service: in this run, or with its package after the reboot."""
    if observed.leaves_fabric:
        return True
    return FABRIC_UNIT in history.applied and FABRIC_UNIT in history.given.units


def is_unfinished(history: History) -> bool:
    """Return whether a transaction's scripts may have enabled or disabled a companion."""
    return any(name in SERVICES for verb in VERBS.values() for name in follow_ups(history.follow_ups, verb))


def restore_enablement(builder: PlanBuilder, observed: Companions, history: History) -> None:
    """Enable or disable the services as they were before their packages changed. A mask stays."""
    for name, service in observed.services.items():
        for state, verb in VERBS.items():
            if follow_up(verb, name) in history.follow_ups and service.enabled in VERBS.keys() - {state}:
                with builder.group(f"{verb} {name}"):
                    action = f"{verb.capitalize()} {name} as before its package changed"
                    builder.add(control(verb, f"{name}.service", action, completes=(follow_up(verb, name),)))
