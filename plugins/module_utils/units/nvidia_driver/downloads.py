# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the commands that download a driver change and its rollback, while the old driver is still installed."""

from __future__ import annotations

from fnmatch import fnmatchcase
from functools import reduce
from itertools import islice, zip_longest

from ...engine.plan import History, PlanBuilder
from ...engine.step import Step
from ...nvidia.packages.choice import Choice
from ...nvidia.packages.companion_builds import newest_build, transitional_builds
from ...nvidia.packages.companions import COMPANIONS, LIBRARIES, driver_names
from ...nvidia.packages.daemon_version import fitting_daemons
from ...nvidia.packages.names import PIN
from ...system.packages.backends import backend_for, download_command, is_installed
from ...system.packages.index import offers, refresh
from ...system.packages.inventory import read_inventory
from ...system.packages.model import Offer, Order, Packages, Transaction, Wanted, combined
from ...system.packages.preview import preview
from .companions import catch_up
from .components import plan_components
from .headers import plan_headers
from .packages import install_choice
from .pinning import future_preferences, with_pin
from .state import State
from .successors import DRIVER_GLOBS, MAY_GO, available_builds, find_successors
from .target import Target

Command = tuple[str, ...]
MOST_DAEMONS = 4  # builds of each to download


def plan_downloads(
    builder: PlanBuilder, target: Target, choice: Choice | None, observed: State, history: History
) -> None:
    """Set the results `downloads` and `transaction` for the unit's transactions, or fail if it would refuse one.

    Without `choice`, the driver itself is installed.
    """
    history = history._replace(checks_space=False)
    steps = _trial_steps(target, choice, observed, history)
    packages = observed.installation.packages if observed.installation else observed.companions.packages
    uses_index = any(step.download or step.kind == "later" for step in steps)
    if uses_index and packages and refresh(builder, packages, history):
        return
    builder.add(*(step for step in steps if step.kind == "fail"))
    transactions = (step.transaction for step in steps if step.transaction)
    builder.add_result("transaction", reduce(combined, transactions, Transaction()))
    if choice and packages:
        steps += _steps_for_other_daemons(choice, packages, history)
    builder.add_result("downloads", [step.download for step in steps if step.download])


def _trial_steps(target: Target, choice: Choice | None, observed: State, history: History) -> tuple[Step, ...]:
    """Return the steps of the transactions that the unit would run."""
    trial = PlanBuilder()
    installation = observed.installation
    if choice and installation:
        install_choice(trial, installation.packages, history, choice, hold=target.hold)
    else:
        catch_up(trial, observed.companions, history, observed.library or "", is_loaded=False, with_driver=False)
        if observed.missing_components and installation:
            plan_components(
                trial, observed.missing_components, installation, history, is_default=observed.drives_desktop
            )
    if observed.kernels and observed.kernels.is_required and not (choice and choice.set.prebuilt):
        plan_headers(trial, observed.kernels, history)
    return trial.plan().steps


def _steps_for_other_daemons(choice: Choice, packages: Packages, history: History) -> tuple[Step, ...]:
    """Return the steps of the driver's transaction with each of the other `_possible_daemons`."""
    trial = PlanBuilder()
    for daemons in _possible_daemons(choice.version, packages, history)[1:]:
        wanted = tuple(Wanted(name, daemons.get(name, version)) for name, version in choice.wanted)
        install_choice(trial, packages, history, choice._replace(wanted=wanted))
    return trial.plan().steps


def rollback_downloads(
    choice: Choice, installed: str, is_open: bool, packages: Packages, history: History
) -> list[Command]:
    """Return the downloads for a return to the chosen driver, which stands for the `installed` version.

    No resolver can preview a transaction that follows another. The rollback needs the driver's installed packages, and
    what a request for its exact version would add today: newer builds, the rest of its set, its pin and dnf's locks.
    """
    inventory = read_inventory(packages, history, DRIVER_GLOBS).packages
    packages = packages._replace(installed={**packages.installed, **inventory})
    driver = driver_names(inventory, installed)
    beside = [name for name in inventory if any(fnmatchcase(name, glob) for glob in (*MAY_GO, f"{PIN}*"))]
    without_libraries = {name: package for name, package in packages.installed.items() if name not in LIBRARIES}
    possible = _possible_daemons(choice.version, packages._replace(installed=without_libraries), history)
    beside += [name for daemons in possible for name in daemons if name in inventory]
    commands = [_download_installed(sorted({*driver, *beside}), packages, history)]

    choice = with_pin(choice, True, packages, history)
    successors = find_successors(driver, choice, is_open, packages._replace(installed={}), history)
    versions = dict((*successors.values(), *choice.wanted, *choice.unlocked))
    order = Order((), unlocks=True, any_stream=bool(choice.set.stream), preferences=future_preferences(choice))
    orders = []
    for daemons in possible or [{}]:
        wanted = (Wanted(name, version) for name, version in {**versions, **daemons}.items())
        orders.append(order._replace(wanted=tuple(want for want in wanted if not want.name.startswith(PIN))))
    orders += [Order((Wanted(name),)) for name in (choice.set.first, backend_for(packages.manager).locker) if name]
    commands += [_download_missing(order, packages, history) for order in orders]
    return [command for command in commands if command]


def _possible_daemons(version: str, packages: Packages, history: History) -> list[dict[str, str]]:
    """Return the versions by name that the split companions' daemons and transitional packages may get, best first.

    Which of them the driver's pin or module stream selects is known only once that has moved, after the drain.
    """
    daemons = []
    transitional = []
    for companion in COMPANIONS:
        if not (companion.is_split(version) and companion.installed(packages.installed)):
            continue
        offered = offers(packages, history, companion.names(version))
        library = newest_build(companion.libraries, offered, version)
        if library:
            daemons.append(islice(fitting_daemons(companion, library, packages, history, offered), MOST_DAEMONS))
            transitional += transitional_builds(companion.stems, offered, version)
    return [dict((*transitional, *filter(None, builds))) for builds in zip_longest(*daemons)]


def _download_installed(names: list[str], packages: Packages, history: History) -> Command:
    """Return the download of the installed builds that are still offered, or () for none."""
    offered = available_builds(names, packages._replace(installed={}), history)
    builds = [Wanted(name, packages.version(name)) for name in names]
    wanted = tuple(build for build in builds if Offer(*build) in offered)
    if not wanted:
        return ()
    return backend_for(packages.manager).download_installed(wanted)


def _download_missing(order: Order, packages: Packages, history: History) -> Command:
    """Return the download of what the order adds to the host, or () if it adds nothing or cannot be resolved today."""
    order = order._replace(wanted=tuple(want for want in order.wanted if not is_installed(packages, want)))
    found = preview(packages, history, order) if order.wanted else None
    if found is None:
        return ()
    return download_command(packages, order, found)
