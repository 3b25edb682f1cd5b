# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The driver of an LXC guest. The kernel module is the hypervisor's, and the guest has only its libraries.

bcd installs those of the loaded module's version, and locks them, since any update would end that match.
"""

from __future__ import annotations

from collections.abc import Iterable

from ...engine.host import Host
from ...engine.plan import History, Plan, PlanBuilder
from ...engine.unit_names import NVIDIA_DRIVER as UNIT
from ...errors import Refused
from ...nvidia.driver import OPEN, Loaded
from ...nvidia.packages.choice import Choice, candidate_names, choose
from ...nvidia.packages.companions import driver_names
from ...nvidia.packages.names import PackageSet, component_packages, library_sets, ubuntu_packager
from ...nvidia.packages.repositories import driver_repository
from ...system.packages.index import not_offered, offers, refresh
from ...system.packages.locks import unlock_command
from ...system.packages.model import Offer, Packages
from ...system.packages.sources import Request, indexed_offers, plan_source, probe_source
from .auto import MODULE_PACKAGE
from .choice import Installation
from .companions import Companions
from .components import find_components
from .foreign import OF_HYPERVISOR
from .packager import describe_packagers, require_packagers
from .packages import install_choice, plan_holds
from .pinning import with_pin
from .reload import driver_effects
from .settings import Settings
from .source import SOURCE
from .state import State, target_of
from .successors import describe_losses, with_successors
from .target import INSTALL_FOLLOW_UP, Target, branch_of
from .unlocking import unlock_driver

INSTALLED = "the driver's libraries are installed"
RUN_FILE = "NVIDIA's .run file and --no-kernel-modules"


def with_guests_source(
    host: Host, settings: Settings, observed: State, installation: Installation, history: History
) -> State:
    """Add the package source, which is needed only if the libraries are due and the guest's own sources lack them."""
    loaded = observed.loaded
    if loaded is None:
        return observed
    is_due = _can_install(installation) and _is_due(installation, history)
    if is_due:
        observed = observed._replace(packagers=require_packagers(installation.packages.distribution, settings.packager))

    def is_offered(_packages: Packages) -> bool:
        if not is_due:
            return True
        packages = installation.packages
        sets = _sets(packages, loaded.version, observed.packagers)
        offered = indexed_offers(host, packages.manager, candidate_names(sets), every=True) if sets else ()
        return _choose(sets, offered, packages, loaded.version) is not None

    request = Request(settings.repository, driver_repository, is_offered, is_due) if settings.repository else None
    return observed._replace(source=probe_source(host, SOURCE, request, history))


def _can_install(installation: Installation) -> bool:
    """Return whether the guest has no libraries, or has them from packages."""
    if not installation.packages.distribution.is_known:
        return False
    return installation.library is None or bool(installation.foreign and installation.foreign.is_lockable)


def _is_due(installation: Installation, history: History) -> bool:
    return installation.library != installation.loaded or INSTALL_FOLLOW_UP in history.follow_ups


def _sets(packages: Packages, version: str, packagers: tuple[str, ...]) -> tuple[PackageSet, ...]:
    """Return the sets of the named packagers, or of all. That of Ubuntu's installed libraries comes first."""
    libraries = (it for it in packages.installed.values() if it.name.startswith("libnvidia-compute"))
    present = {ubuntu_packager(it.name, it.version) for it in libraries}
    sets = library_sets(packages.distribution, branch_of(version))
    allowed = (it for it in sets if not packagers or it.packager in packagers)
    return tuple(sorted(allowed, key=lambda it: it.packager not in present))


def _choose(sets: tuple[PackageSet, ...], offered: Iterable[Offer], packages: Packages, version: str) -> Choice | None:
    return choose(sets, tuple(offered), packages, branch_of(version), version)


def plan_guest(settings: Settings, observed: State, installation: Installation, history: History) -> Plan:
    """Plan the libraries and their locks. Raise Refused for another driver than the loaded one."""
    builder = PlanBuilder()
    loaded = observed.loaded
    if loaded is None:
        builder.wait_for_site(
            f"{UNIT}: {OF_HYPERVISOR} It is not loaded.\nLoad it there, and restart this guest.", in_spec="progressing"
        )
        return builder.plan()
    target, _notes = target_of(settings, observed)
    if not target.accepts(*loaded):
        raise Refused(
            f"{UNIT}: Cannot change driver {loaded.version} ({loaded.flavour}) to {target.description}. "
            f"{OF_HYPERVISOR} Change it there, or set branch to auto without version and open."
        )
    builder.advise(f"{OF_HYPERVISOR} bcd installs only its libraries, and locks them unless hold is false.")
    target = target._replace(hold=settings.hold is not False)
    source = plan_source(builder, observed.source, history)
    is_due = _is_due(installation, history)
    if source.planned or (source.stuck and is_due):
        return builder.plan()
    if is_due and _can_install(installation) and _plan_libraries(builder, target, loaded, installation, history):
        return builder.plan()
    if observed.library != loaded.version:
        builder.wait_for_site(_describe_mismatch(installation, f"Install those of {loaded.version} with {RUN_FILE}."))
    elif target.hold:
        plan_holds(builder, target, installation, history)
    else:
        unlock_driver(builder, installation.packages, history)
    return builder.plan()


def _plan_libraries(
    builder: PlanBuilder, target: Target, loaded: Loaded, installation: Installation, history: History
) -> bool:
    """Plan the libraries of the loaded driver, or report why there are none. Return False if nothing is left to do."""
    packages = installation.packages
    action = f"Install the libraries of driver {loaded.version}"
    sets = _sets(packages, loaded.version, target.packagers)
    if not sets:
        return False
    refreshed = refresh(builder, packages, history)
    choice = _choose(sets, offers(packages, history, candidate_names(sets)), packages, loaded.version)
    if choice is None:
        fix = (
            f"No repository offers them{describe_packagers(target.packagers)}. Set repository to a source of "
            f"{loaded.version}, or install them with {RUN_FILE}."
        )
        if refreshed:
            not_offered(builder, action, fix, refreshed)
        else:
            builder.wait_for_site(_describe_mismatch(installation, fix))
        return True

    choice, lost = with_successors(
        choice, loaded.flavour == OPEN, packages, installation.library, Companions(), history
    )
    if lost:
        not_offered(builder, action, f"{UNIT}: {describe_losses(lost, choice, packages.manager)}", refreshed)
        return True
    names = component_packages(packages.distribution, target.components)
    components = find_components(builder, names, choice, packages, history, refreshed)
    if components is None:
        return True
    choice = choice._replace(unlocked=tuple(dict.fromkeys((*choice.unlocked, *components))))
    return _plan_transaction(builder, with_pin(choice, False, packages, history), target, installation, history)


def _plan_transaction(
    builder: PlanBuilder, choice: Choice, target: Target, installation: Installation, history: History
) -> bool:
    """Like `_plan_libraries`, for chosen packages. It waits if they would bring a kernel module."""
    follow_ups = (INSTALL_FOLLOW_UP, *choice.follow_ups)
    trial = PlanBuilder()
    outcome = install_choice(
        trial,
        installation.packages,
        history,
        choice,
        hold=target.hold,
        effects=driver_effects((), INSTALLED, loads=False),
        schedules=follow_ups,
        completes=follow_ups,
        barrier=True,
    )
    planned = trial.plan()
    incoming = {package.name for step in planned.steps if step.transaction for package in step.transaction.incoming}
    if modules := sorted(filter(MODULE_PACKAGE.search, incoming)):
        fix = (
            f"Their packages would bring a kernel module ({', '.join(modules)}). Remove the packages and components "
            f"that need it, or install the libraries with {RUN_FILE}."
        )
        builder.wait_for_site(_describe_mismatch(installation, fix))
        return True
    builder.add(*planned.steps)
    builder.note(*planned.notes)
    builder.warn(*planned.warnings)
    return bool(planned.steps) or outcome.stuck


def _describe_mismatch(installation: Installation, fix: str) -> str:
    library = installation.library
    packages = installation.packages
    found = f"its libraries are {library}" if library else "it has no libraries"
    names = driver_names(packages.installed, library) if library else ()
    if locked := tuple(name for name in names if packages.installed[name].held):
        fix += f" For the .run file, first remove the old ones, which `{unlock_command(packages, locked)}` unlocks."
    return f"{UNIT}: This LXC guest uses the hypervisor's driver {installation.loaded}, but {found}.\n{fix}"
