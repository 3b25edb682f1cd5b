# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plan the steps that install and lock packages.

Packages are installed in one transaction. The resolver previews it first, and `preview` judges the result.
bcd lifts only the locks that it set (see `locks`), and a lifted lock is a pending follow-up until it is set again.
Each step declares its effect on the package queries, so that check mode can plan past it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any, NamedTuple

from ...engine.codes import Disruption
from ...engine.plan import History, PlanBuilder, follow_up, follow_ups
from ...engine.step import Effect, Step, fail, run, write
from ...errors import DiskFull, Refused, join_texts, sentence
from ...formats.command_output import shorten_lists
from .backends import backend_for, download_command, installed_query, is_installed, keeping_downloads
from .index import REFRESHED, is_fresh, not_offered, refresh
from .kernel_marks import mark_follow_ups, mark_steps, names_to_mark, pending_marks
from .locks import existing_locks, foreign_locks, lock_of, managed_locks, record_locks, unlock_command
from .model import (
    InstallOutcome,
    Lock,
    Order,
    Package,
    Packages,
    Transaction,
    Wanted,
    describe_packages,
)
from .prediction import Prediction
from .preview import as_diff, describe, interrupted_services, objection, preview, warning
from .repair import repair_dpkg
from .streams import enable_stream


class InstallRequest(NamedTuple):
    """The packages that a unit wants in one transaction, and what that transaction may do besides."""

    wanted: tuple[Wanted, ...] = ()
    hold: bool = False  # lock those of `wanted` that have an exact version
    unlocked: tuple[Wanted, ...] = ()  # installed with the others, without a new lock

    # The effects on other packages. Any that is not listed here is a failed step.
    instead_of: tuple[str, ...] = ()  # removed in the same transaction
    renamed: bool = False  # the one wanted package is the new name of `instead_of`, and need not conflict with it
    may_go: tuple[str, ...] = ()  # globs of the packages that may be removed or unheld
    may_add_kernel: bool = False
    removal_advice: Callable[[list[str]], str] | None = None  # for other removals; "" gives the usual advice

    # For one package manager.
    preferences: str = ""  # apt: a pin that is to come, which the preview assumes
    prerequisites: str = ""  # apt: the sentence after its report of a dependency that no source offers
    lift: str = ""  # dnf: a repository whose excludes are ignored
    stream: tuple[str, str] | None = None  # dnf: a module, and its stream to enable

    # The options of the installation's step. `completes` and `barrier` move to the last step that follows it.
    ok: tuple[int, ...] = ()  # replaces the manager's exit statuses that mean success
    effects: tuple[Effect, ...] = ()
    disruption: Disruption = "none"
    schedules: tuple[str, ...] = ()
    completes: tuple[str, ...] = ()
    barrier: bool = False

    @property
    def packages(self) -> tuple[Wanted, ...]:
        return (*self.wanted, *self.unlocked)

    @property
    def held_names(self) -> tuple[str, ...]:
        """The packages that are to be locked."""
        if not self.hold:
            return ()
        return tuple(want.name for want in self.wanted if want.version)


class _Change(NamedTuple):
    """A request, its packages that are due, their order, and its preview. Check mode may have no preview."""

    request: InstallRequest
    due: tuple[Wanted, ...]
    order: Order
    preview: Transaction | None

    @property
    def transaction(self) -> Transaction:
        """The preview, or an empty one."""
        return self.preview or Transaction()

    @property
    def removed(self) -> tuple[str, ...]:
        return tuple(dict.fromkeys((*self.order.to_remove, *self.transaction.outgoing)))

    @property
    def versions(self) -> dict[str, str]:
        """The new version of each package that changes: "" if it is removed, or wanted at any version."""
        return {**dict(self.transaction.incoming_builds), **dict(self.due), **dict.fromkeys(self.removed, "")}


def refuse_image(observed: Packages, names: Iterable[str]) -> None:
    """Raise Refused on an image-based host, where packages cannot be installed."""
    image = observed.distribution.image
    if image:
        raise Refused(
            f"Cannot install packages on this {observed.distribution.words} host: it is updated with {image}, and bcd "
            f"does not create deployments. Add {', '.join(names)} to its image."
        )


def install_packages(
    builder: PlanBuilder, observed: Packages, history: History, request: InstallRequest
) -> InstallOutcome:
    """Plan one transaction that installs the requested packages, and their locks.

    Locks that bcd set are lifted first and set again afterwards; any other lock in the way is a failed step. Raises
    Refused on an image-based host.
    """
    if not all(is_installed(observed, want) for want in request.packages):
        refuse_image(observed, [want.name for want in request.packages])
        observed = repair_dpkg(builder, observed, history, request.packages, request.completes)
    due = _due_packages(observed, request)
    if not due:
        settle_holds(builder, observed, history, request.held_names, request.hold, request.completes)
        return InstallOutcome()
    if builder.has_failed(history):
        _restore_locks(builder, observed, history)

    refreshed = "" if is_fresh(observed, history) else REFRESHED
    stream_builder = PlanBuilder()
    if request.stream and not enable_stream(stream_builder, history, *request.stream, refreshed, request.disruption):
        builder.add(*stream_builder.plan().steps)
        return InstallOutcome(stuck=True)
    stream_steps = tuple(step._replace(schedules=request.completes) for step in stream_builder.plan().steps)

    order = _order_for(observed, history, request, due, any_stream=bool(stream_steps))
    change = _Change(request, due, order, preview(observed, history, order))
    if _report_obstacle(builder, observed, history, change, refreshed):
        return InstallOutcome(stuck=True)
    if history.checks_space and _report_full_disk(builder, observed, history, change):
        return InstallOutcome(stuck=True)
    _plan_change(builder, observed, history, change, stream_steps)
    return InstallOutcome(planned=True)


def _due_packages(observed: Packages, request: InstallRequest) -> tuple[Wanted, ...]:
    """Return the packages to name in the transaction: the missing ones, or all if only a removal is left."""
    missing = tuple(want for want in request.packages if not is_installed(observed, want))
    if missing or request.renamed:
        return missing
    if any(name in observed.installed for name in request.instead_of):
        return request.packages
    return ()


def _order_for(
    observed: Packages, history: History, request: InstallRequest, due: tuple[Wanted, ...], any_stream: bool
) -> Order:
    to_remove = tuple(name for name in request.instead_of if name in observed.installed)
    only_removes = all(is_installed(observed, want) for want in due)  # dnf has left a package without a conflict
    swaps = (request.renamed or only_removes) and bool(to_remove) and backend_for(observed.manager).swaps_renames
    wanted = due
    if request.held_names and not swaps:
        wanted += _missing_lock_plugin(observed)
    return Order(
        wanted,
        to_remove,
        swaps=swaps,
        lift=request.lift,
        unlocks=bool(_locks_in_the_way(observed, history, (*dict(due), *to_remove))),
        any_stream=any_stream,
        preferences=request.preferences,
    )


def _report_obstacle(
    builder: PlanBuilder, observed: Packages, history: History, change: _Change, refreshed: str
) -> bool:
    """Return whether the change does harm, meets a foreign lock or cannot be resolved, and plan a step that says so."""
    request = change.request
    harm = ""
    if change.preview is not None:
        may_go = (*change.order.to_remove, *request.may_go)
        harm = objection(
            change.preview, observed, history, request.packages, may_go, request.may_add_kernel, request.removal_advice
        )
    if not harm and is_blocked(builder, observed, history, change.due, change.versions):
        return True
    if not (harm or change.transaction.problem):
        return False
    problem = change.transaction.problem or f"Installing {_first_packages(change.due)} would {harm}"
    is_missing = "not installable" in problem or "[no choices]" in problem  # apt's two solvers
    if request.prerequisites and is_missing:
        problem = join_texts(sentence(problem), request.prerequisites)
    not_offered(builder, f"Install {_first_packages(change.due)}", problem, refreshed)
    return True


def _report_full_disk(builder: PlanBuilder, observed: Packages, history: History, change: _Change) -> bool:
    """Return whether the transaction does not fit on the disk, and plan a step that says so."""
    from .space import require_space  # which a converged host does not need

    try:
        require_space(history.ask, observed.manager, change.transaction, is_downloaded=observed.has_downloads)
    except DiskFull as error:
        packages = _first_packages(change.due)
        builder.add(fail(f"Install {packages}", f"Cannot install {packages}. {error.cause}\n{error.fix}"))
        return True
    return False


def _plan_change(
    builder: PlanBuilder, observed: Packages, history: History, change: _Change, stream_steps: tuple[Step, ...]
) -> None:
    """Plan to enable the stream, lift the locks, run the transaction, mark its kernel and set the locks."""
    request = change.request
    prediction = Prediction(observed)
    unlock_builder = PlanBuilder()
    lifted = _lift_for(unlock_builder, prediction, history, change.versions, request.disruption)
    to_lock = _names_to_lock(prediction.state, change, lifted)

    effects = prediction.change(_incoming(observed, change.order, change.transaction), change.removed)
    completes = tuple(follow_up("hold", name) for name in lifted if name in change.removed)
    to_mark = names_to_mark(history, dict((*change.due, *change.transaction.dependencies)))
    to_mark += [name for name in pending_marks(history) if name not in change.removed]
    install_step = _transaction_step(observed, change)._replace(
        effects=(*effects, *request.effects),
        schedules=(*request.schedules, *mark_follow_ups(to_mark)),
        completes=completes,
    )

    # The locks and the stream stay as they are for as long as the transaction waits for a service's users.
    interrupts = interrupted_services(change.versions)
    steps = [
        step._replace(argv=with_downloads(observed, step.argv), interrupts=interrupts, reloads=True)
        for step in (*stream_steps, *unlock_builder.plan().steps, install_step)
    ]
    steps += mark_steps(to_mark)
    if not to_lock:
        last = steps.pop()
        steps.append(last._replace(completes=(*last.completes, *request.completes), barrier=request.barrier))
    builder.add(*steps)
    _hold(builder, prediction, history, to_lock, request.completes, request.barrier)


def _names_to_lock(unlocked: Packages, change: _Change, lifted: tuple[str, ...]) -> tuple[str, ...]:
    """Return the packages to lock right after the transaction. `unlocked` is the state once `lifted` are unlocked."""
    versions = change.versions
    removed = change.removed
    requested = [name for name in change.request.held_names if name in versions or not unlocked.installed[name].held]
    relocked = [name for name in lifted if name in versions and name not in removed]
    return tuple(dict.fromkeys((*requested, *relocked)))


def _transaction_step(observed: Packages, change: _Change) -> Step:
    """Return the step that runs the package manager, with the preview as its note and diff."""
    backend = backend_for(observed.manager)
    request = change.request
    order = change.order
    transaction = change.transaction
    action = f"Install {describe_packages(order.wanted)}"
    if change.removed:
        action += f", replacing {', '.join(change.removed)}"
    step = run(
        backend.command(observed, order._replace(wanted=(*order.wanted, *transaction.dependencies))),
        action,
        ok=request.ok or backend.installed_ok,
        disruption=request.disruption,
    )
    if change.preview is not None:
        step = step._replace(diff=as_diff(change.preview, observed), transaction=change.preview)
    return step._replace(
        download=download_command(observed, order, transaction),
        note=describe(change.preview, observed.manager),
        warning=warning(transaction, request.packages),
        watch=installed_query(observed.manager, ("*",)),
    )


def with_downloads(observed: Packages, command: tuple[str, ...]) -> tuple[str, ...]:
    """Return the command so that it uses a live rollout's downloads. dnf would read its mirrors even to set a lock."""
    if observed.has_downloads:
        return keeping_downloads(observed.manager, command)
    return command


def _incoming(observed: Packages, order: Order, found: Transaction) -> list[Package]:
    """Return the observed and the wanted packages that come. Without a preview, one at any version has "0"."""
    changed = [package for package in found.incoming if package.name in observed.installed]
    previewed = dict(found.incoming_builds)
    for name, version in order.wanted:
        changed.append(Package(name, version or previewed.get(name) or observed.version(name) or "0"))
    return changed


def is_blocked(
    builder: PlanBuilder, observed: Packages, history: History, wanted: tuple[Wanted, ...], changes: Mapping[str, str]
) -> bool:
    """Plan a failed step if a lock that bcd did not set forbids the changes (see `foreign_locks`)."""
    names = tuple(foreign_locks(observed, history, changes))
    if names:
        message = (
            f"Cannot install {_first_packages(wanted)}: the lock on {shorten_lists(', '.join(names))} is not managed "
            f"by bcd.\nTo allow the change, run `{unlock_command(observed, names)}`."
        )
        builder.add(fail(f"Install {_first_packages(wanted)}", message))
    return bool(names)


def _first_packages(wanted: tuple[Wanted, ...]) -> str:
    return shorten_lists(describe_packages(wanted))


def settle_holds(
    builder: PlanBuilder,
    observed: Packages,
    history: History,
    names: tuple[str, ...],
    hold: bool,
    completes: tuple[str, ...] = (),
) -> None:
    """Plan to lock the installed packages that lack their lock, completing the follow-ups in that step.

    These are the named packages if `hold` is set, and any whose lock an interrupted pass lifted. The marks that such a
    pass left pending are set first.
    """
    if builder.has_failed(history):
        _restore_locks(builder, observed, history)
    due = tuple(
        name
        for name, package in observed.installed.items()
        if not package.held and ((hold and name in names) or follow_up("hold", name) in history.follow_ups)
    )
    for step in mark_steps(pending_marks(history)):
        builder.add(step if due else step._replace(completes=(*step.completes, *completes)))
    if due:
        if _missing_lock_plugin(observed):
            refresh(builder, observed, history)
        _hold(builder, Prediction(observed), history, due, completes)


def _restore_locks(builder: PlanBuilder, observed: Packages, history: History) -> None:
    """After a failure, plan to set the lifted locks again at the versions that are now installed."""
    lifted = follow_ups(history.follow_ups, "hold")
    lockable = tuple(name for name in lifted if is_installed(observed, Wanted(name)))
    steps = PlanBuilder()
    if not _missing_lock_plugin(observed):  # that takes another transaction, so the locks wait for the next pass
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


def _missing_lock_plugin(observed: Packages) -> tuple[Wanted, ...]:
    """Return dnf 4's versionlock plugin if it is not installed."""
    name = backend_for(observed.manager).locker
    if name and name not in observed.installed:
        return (Wanted(name),)
    return ()


def _locks_in_the_way(observed: Packages, history: History, names: tuple[str, ...]) -> tuple[Lock, ...]:
    """Return the locks that bcd set and that may block a change to these packages.

    On rpm systems that is all locks on the unit's packages, as the preview ignores them all. The next probe shows the
    versions at which `settle_holds` locks them again.
    """
    has_lock_file = bool(backend_for(observed.manager).lock_file)
    lifts_all = has_lock_file and any(name in observed.installed for name in names)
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
    locker = _missing_lock_plugin(prediction.state)
    if locker:
        if install_packages(builder, prediction.state, history, InstallRequest(locker)).stuck:
            return
        prediction.change(Package(name, "0") for name, _version in locker)
    locks = (lock_of(prediction.state.manager, package) for package in packages)
    earlier = existing_locks(prediction.state)  # a site may lock a version before it is installed
    record_locks(builder, prediction.state, history, tuple(lock for lock in locks if lock not in earlier))
    builder.add(
        run(
            with_downloads(prediction.state, prediction.backend.hold(packages)),
            f"Lock {', '.join(f'{package.name} at {package.version}' for package in packages)}",
            effects=prediction.lock(packages),
            completes=(*(follow_up("hold", package.name) for package in packages), *completes),
            barrier=barrier,
        )
    )
