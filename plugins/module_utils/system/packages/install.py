# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plan the steps that install and lock packages.

Packages are installed in one transaction. The resolver previews it first, and `preview` judges the result.
bcd lifts only the locks that it set (see `locks`), and a lifted lock is a pending follow-up until it is set again.
Each step declares its effect on the package queries, so that check mode can plan past it.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from ...engine.codes import Disruption
from ...engine.plan import History, PlanBuilder, follow_up, follow_ups
from ...engine.step import Effect, fail, run, write
from ...errors import Refused
from .backends import backend_for, installed_query, is_installed, keeping_downloads
from .index import REFRESHED, is_fresh, not_offered, refresh
from .locks import foreign_locks, lock_of, managed_locks, record_locks
from .model import (
    InstallOutcome,
    Lock,
    Package,
    Packages,
    Transaction,
    Wanted,
    describe_packages,
)
from .prediction import Prediction
from .preview import Order, as_diff, describe, interrupted_services, objection, preview, warning
from .repair import repair_dpkg
from .streams import enable_stream

MAX_NAMED = 4


def refuse_image(observed: Packages, names: Iterable[str]) -> None:
    """Raise Refused on an image-based host, where packages cannot be installed."""
    image = observed.distribution.image
    if image:
        raise Refused(
            f"Cannot install packages on this {observed.distribution.words} host: it is updated with {image}, and bcd "
            f"does not create deployments. Add {', '.join(names)} to its image."
        )


def install(
    builder: PlanBuilder,
    observed: Packages,
    history: History,
    wanted: tuple[Wanted, ...],
    *,
    hold: bool = False,
    unlocked: tuple[Wanted, ...] = (),
    may_go: tuple[str, ...] = (),
    instead_of: tuple[str, ...] = (),
    renamed: bool = False,
    effects: tuple[Effect, ...] = (),
    disruption: Disruption = "none",
    schedules: tuple[str, ...] = (),
    completes: tuple[str, ...] = (),
    barrier: bool = False,
    preferences: str = "",
    lift: str = "",
    prerequisites: str = "",
    stream: tuple[str, str] | None = None,
    may_add_kernel: bool = False,
    ok: tuple[int, ...] = (),
) -> InstallOutcome:
    """Plan one transaction that installs the wanted packages, and lock them if `hold` is set.

    Locks that bcd set are lifted first and set again afterwards; any other lock in the way is a failed step.
    Packages wanted at any version get no lock, and neither do those in `unlocked`, which are installed with the
    others.

    `instead_of` names packages to remove in the same transaction. With `renamed`, the one wanted package is the new
    name of the one in `instead_of` and need not conflict with it. `may_go` has globs of other packages that may be
    removed or unheld. Touching any others is a failed step, and so is adding a kernel without `may_add_kernel`. apt's
    preview assumes `preferences`, a pin that is to come. `lift` names a repository whose excludes are ignored, and
    `stream` a dnf module with the stream to enable. The sentence `prerequisites` follows apt's report of a dependency
    that no source offers. `ok` replaces the manager's exit statuses that mean success.

    `effects`, `schedules` and `disruption` apply to the installation step, `completes` and `barrier` to the last
    step. Raises Refused on an image-based host.
    """
    names = tuple(want.name for want in wanted if want.version)
    wanted = (*wanted, *unlocked)
    if not all(is_installed(observed, want) for want in wanted):
        refuse_image(observed, [want.name for want in wanted])
        observed = repair_dpkg(builder, observed, history, wanted, completes)
    to_remove = tuple(name for name in instead_of if name in observed.installed)
    due = tuple(want for want in wanted if not is_installed(observed, want))
    due = due or (wanted if to_remove and not renamed else ())
    if not due:
        settle_holds(builder, observed, history, names, hold, completes)
        return InstallOutcome()
    if builder.has_failed(history):
        _restore_locks(builder, observed, history)
    steps, refreshed = PlanBuilder(), "" if is_fresh(observed, history) else REFRESHED
    if stream and not enable_stream(steps, history, *stream, refreshed, disruption):
        builder.add(*steps.plan().steps)
        return InstallOutcome(stuck=True)
    swaps = renamed and bool(to_remove) and observed.manager.startswith("dnf")
    unlocks = bool(_locks_in_the_way(observed, history, (*dict(due), *to_remove)))
    locker = _missing_lock_plugin(observed, hold and bool(names) and not swaps)
    order = Order((*due, *locker), to_remove, swaps, lift, unlocks, bool(steps.plan().steps), preferences)
    found = preview(observed, history, order)
    known = found or Transaction()
    removed = tuple(dict.fromkeys((*to_remove, *known.outgoing)))
    versions = {package.name: package.version for package in known.incoming}
    changes = {**versions, **dict(due), **dict.fromkeys(removed, "")}
    harm = objection(found, observed, history, wanted, (*to_remove, *may_go), may_add_kernel) if found else ""
    if not harm and is_blocked(builder, observed, history, due, changes):
        return InstallOutcome(stuck=True)
    if harm or known.problem:
        problem = known.problem or f"Installing {_first_packages(due)} would {harm}"
        advice = f" {prerequisites}" if prerequisites and "not installable" in problem else ""
        not_offered(builder, f"Install {_first_packages(due)}", problem + advice, refreshed)
        return InstallOutcome(stuck=True)
    prediction = Prediction(observed)
    lifted = _lift_for(steps, prediction, history, changes, disruption)
    relock = (name for name in lifted if name in changes and name not in removed)
    unheld = (name for name in names if hold and (name in changes or not prediction.state.installed[name].held))
    to_lock = tuple(dict.fromkeys((*unheld, *relock)))
    step = run(
        order.command(observed, known.dependencies),
        f"Install {describe_packages(order.wanted)}{', replacing ' + ', '.join(removed) if removed else ''}",
        ok=ok or prediction.backend.installed_ok,
        effects=(*prediction.change(_incoming(observed, order, known), removed), *effects),
        disruption=disruption,
        schedules=schedules,
        completes=(*(follow_up("hold", name) for name in lifted if name in removed), *(() if to_lock else completes)),
        barrier=barrier and not to_lock,
    )
    watch = installed_query(observed.manager, ("*",))
    step = step._replace(
        diff=as_diff(found, observed) if found else None, download=order.download_command(observed, known)
    )
    steps.add(step._replace(note=describe(found, observed.manager), warning=warning(known, wanted), watch=watch))
    # The locks and the stream stay as they are for as long as the transaction waits for a service's users.
    interrupts = interrupted_services(changes)
    for step in steps.plan().steps:
        builder.add(step._replace(argv=with_downloads(observed, step.argv), interrupts=interrupts, reloads=True))
    _hold(builder, prediction, history, to_lock, completes, barrier)
    return InstallOutcome(planned=True)


def with_downloads(observed: Packages, command: tuple[str, ...]) -> tuple[str, ...]:
    """Return the command so that it uses a live rollout's downloads. dnf would read its mirrors even to set a lock."""
    if observed.has_downloads:
        return keeping_downloads(observed.manager, command)
    return command


def _incoming(observed: Packages, order: Order, found: Transaction) -> list[Package]:
    """Return the observed and the wanted packages that come. One that is wanted at any version has "0" at first."""
    changed = [package for package in found.incoming if package.name in observed.installed]
    return [*changed, *(Package(name, version or observed.version(name) or "0") for name, version in order.wanted)]


def is_blocked(
    builder: PlanBuilder, observed: Packages, history: History, wanted: tuple[Wanted, ...], changes: Mapping[str, str]
) -> bool:
    """Plan a failed step if a lock that bcd did not set forbids the changes (see `foreign_locks`)."""
    names = tuple(foreign_locks(observed, history, changes))
    if names:
        message = (
            f"Cannot install {_first_packages(wanted)}: the lock on {', '.join(names)} is not managed by bcd. To "
            f"allow the change, run: {' '.join(backend_for(observed.manager).unhold(names))}"
        )
        builder.add(fail(f"Install {_first_packages(wanted)}", message))
    return bool(names)


def _first_packages(wanted: tuple[Wanted, ...]) -> str:
    """Name a transaction in an error, whose cause would be lost behind a whole driver's packages."""
    if len(wanted) <= MAX_NAMED:
        return describe_packages(wanted)
    return f"{describe_packages(wanted[:1])} and {len(wanted) - 1} more packages"


def settle_holds(
    builder: PlanBuilder,
    observed: Packages,
    history: History,
    names: tuple[str, ...],
    hold: bool,
    completes: tuple[str, ...] = (),
) -> None:
    """Plan to lock the installed packages that lack their lock, completing the follow-ups in that step.

    These are the named packages if `hold` is set, and any whose lock an interrupted pass lifted.
    """
    if builder.has_failed(history):
        _restore_locks(builder, observed, history)
    due = tuple(
        name
        for name, package in observed.installed.items()
        if not package.held and ((hold and name in names) or follow_up("hold", name) in history.follow_ups)
    )
    if due:
        if _missing_lock_plugin(observed, True):
            refresh(builder, observed, history)
        _hold(builder, Prediction(observed), history, due, completes)


def _restore_locks(builder: PlanBuilder, observed: Packages, history: History) -> None:
    """After a failure, plan to set the lifted locks again at the versions that are now installed."""
    lifted = follow_ups(history.follow_ups, "hold")
    lockable = tuple(name for name in lifted if is_installed(observed, Wanted(name)))
    steps = PlanBuilder()
    _hold(steps, Prediction(observed), history, lockable)
    builder.add(*(step._replace(after_failure=True) for step in steps.plan().steps))
    if lost := [name for name in lifted if name not in lockable]:
        builder.advise(
            f"The failed transaction left {', '.join(lost)} removed or unconfigured, and no longer locked. The next "
            "successful run locks the packages that it installs."
        )


def unlock(builder: PlanBuilder, observed: Packages, history: History, locks: tuple[Lock, ...]) -> None:
    """Plan to lift these locks permanently."""
    _lift(builder, Prediction(observed), history, locks, barrier=True)


def release(builder: PlanBuilder, observed: Packages, history: History, names: tuple[str, ...]) -> None:
    """Plan to lift the locks on the named packages permanently, if they are installed and locked."""
    held = (observed.installed[name] for name in names if name in observed.installed and observed.installed[name].held)
    _lift(builder, Prediction(observed), history, tuple(lock_of(observed.manager, package) for package in held))


def _missing_lock_plugin(observed: Packages, needed: bool) -> tuple[Wanted, ...]:
    """Return dnf's versionlock plugin if it is needed and not installed."""
    name = backend_for(observed.manager).locker
    return (Wanted(name),) if needed and name and name not in observed.installed else ()


def _locks_in_the_way(observed: Packages, history: History, names: tuple[str, ...]) -> tuple[Lock, ...]:
    """Return the locks that bcd set and that may block a change to these packages.

    On rpm systems that is all locks on the unit's packages, as the preview ignores them all. The next probe shows the
    versions at which `settle_holds` locks them again.
    """
    lifts_all = observed.manager != "apt" and any(name in observed.installed for name in names)
    managed = managed_locks(observed, history)
    return tuple(lock for lock in managed if lock.name in names or (lifts_all and lock.name in observed.installed))


def _lift_for(
    builder: PlanBuilder, prediction: Prediction, history: History, changes: Mapping[str, str], disruption: Disruption
) -> tuple[str, ...]:
    """Lift the locks that may block the changes. Return the names whose lock is now a follow-up."""
    installed = prediction.state.installed
    locks = _locks_in_the_way(prediction.state, history, tuple(changes))
    relock = tuple(dict.fromkeys(name for name, _version in locks if name in installed))
    # With the installation's disruption, the locks stay while max_disruption holds the installation back.
    _lift(
        builder,
        prediction,
        history,
        locks,
        schedules=tuple(follow_up("hold", name) for name in relock),
        disruption=disruption,
    )
    return relock


def _lift(
    builder: PlanBuilder, prediction: Prediction, history: History, locks: tuple[Lock, ...], **step_options: Any
) -> None:
    if not locks:
        return
    record_locks(builder, prediction.state, history)
    names = tuple(dict.fromkeys(lock.name for lock in locks))
    action = f"Unlock {', '.join(names)}"
    effects = prediction.unlock(locks)
    if any(name in prediction.state.locks for name in names):
        # The manager's command deletes by name, which would include an administrator's exclusions.
        builder.add(
            write(prediction.backend.lock_file, prediction.state.locks, action, effects=effects, **step_options)
        )
    else:
        argv = with_downloads(prediction.state, prediction.backend.unhold(names))
        builder.add(run(argv, action, effects=effects, **step_options))


def _hold(
    builder: PlanBuilder,
    prediction: Prediction,
    history: History,
    names: tuple[str, ...],
    completes: tuple[str, ...] = (),
    barrier: bool = False,
) -> None:
    packages = tuple(prediction.state.installed[name] for name in names if not prediction.state.installed[name].held)
    if not packages:
        return
    locker = _missing_lock_plugin(prediction.state, True)
    if locker:
        if install(builder, prediction.state, history, locker).stuck:
            return
        prediction.change(Package(name, "0") for name, _version in locker)
    record_locks(
        builder, prediction.state, history, tuple(lock_of(prediction.state.manager, package) for package in packages)
    )
    builder.add(
        run(
            with_downloads(prediction.state, prediction.backend.hold(packages)),
            f"Lock {', '.join(f'{package.name} at {package.version}' for package in packages)}",
            effects=prediction.lock(packages),
            completes=(*(follow_up("hold", package.name) for package in packages), *completes),
            barrier=barrier,
        )
    )
