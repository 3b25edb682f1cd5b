# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Refresh the package index and query the versions that it offers.

The index is used only when a package has to be installed. The planner then calls, in this order, `refresh`,
`offers`, and either `install_packages` or `not_offered`. It never assumes what a repository contains.
"""

from __future__ import annotations

from typing import NamedTuple

from ...engine import lock
from ...engine.observations import Answer
from ...engine.plan import History, PlanBuilder
from ...engine.state_format import STATE
from ...engine.step import Effect, Step, command_line, fail, run, unknown_step, write
from ...errors import StepFailed
from ...formats.command_output import last_lines, with_output
from . import proxmox
from .backends import backend_for
from .model import Offer, Packages, version_key
from .transitional import without_transitional

REFRESHED = "the package index is refreshed"  # completes "known after ..." in a step
STAMP = f"{STATE}/package-index"  # its modification time is the time of the last refresh
STAMP_TEXT = "The package index was refreshed when this file was written.\n"
AGE_QUERY = ("find", STAMP, "-newer", lock.PATH)  # prints STAMP if this pass has written it


class Source(NamedTuple):
    """A repository that is refreshed separately.

    `where` is its source file on apt and its id on dnf, and `words` is its name in messages. `follow_up` names its
    pending refresh, and is also the key under which a failed refresh is saved. `is_indexed` means that a rollout has
    read and verified its index before the drain, so a failed refresh does not matter.
    """

    where: str
    words: str
    follow_up: str
    is_indexed: bool = False


def _freshness(observed: Packages, history: History) -> str:
    """Return STAMP if the index is fresh, REFRESHED if check mode predicts a refresh, and "" if it is stale."""
    if observed.has_downloads:  # however long the drain took
        return STAMP
    answer = history.ask(AGE_QUERY)
    if answer.rc == 127:
        raise StepFailed("Cannot check the age of the package index: find is not installed. Install findutils.")
    return answer.out.strip()


def is_fresh(observed: Packages, history: History) -> bool:
    """Whether this pass has refreshed the index, or a live rollout has downloaded its packages from it."""
    return _freshness(observed, history) == STAMP


def is_stale(observed: Packages, history: History) -> bool:
    """Whether the index needs a refresh. After a refresh that check mode predicts, it is neither stale nor fresh."""
    return not _freshness(observed, history)


def refresh(
    builder: PlanBuilder,
    observed: Packages,
    history: History,
    source: Source | None = None,
    changed: bool = False,
    effects: tuple[Effect, ...] = (),
) -> str:
    """Plan a refresh of the package index, once in a pass.

    A `source` is refreshed first and separately, because package managers differ in how they report one unreadable
    repository among several. If its files have `changed`, it is refreshed even when the index is fresh. The history
    records a failure under the source's follow-up. The refresh steps carry `effects` and end in a barrier.

    Return "" if the index is fresh. Otherwise return REFRESHED, to be passed to `not_offered`.
    """
    freshness = _freshness(observed, history)
    source_is_due = source is not None and (changed or source.follow_up in history.follow_ups)
    if freshness == STAMP and not source_is_due:
        return ""
    if freshness and not source_is_due:
        return REFRESHED
    refresh_effects = (Effect("answers", command_line(AGE_QUERY), REFRESHED), *effects)
    if source is not None:
        builder.add(_refresh_one(observed, source, refresh_effects, is_last=freshness != ""))
    if not freshness:
        argv = backend_for(observed.manager).refresh
        step = run(argv, f"Refresh the package index ({argv[0]})", effects=refresh_effects, retry=True)
        builder.add(
            step._replace(causes=((proxmox.ENTERPRISE, proxmox.NO_SUBSCRIPTION),)),
            write(STAMP, STAMP_TEXT, f"Save the time of the package index refresh in {STAMP}", barrier=True),
        )
    return REFRESHED


def _refresh_one(observed: Packages, source: Source, refresh_effects: tuple[Effect, ...], is_last: bool) -> Step:
    argv = backend_for(observed.manager).refresh_one(source.where)
    action = f"Refresh the index of {source.words} ({argv[0]})"
    return run(
        argv,
        action,
        ok=tuple(range(256)) if source.is_indexed else (0,),
        effects=refresh_effects,
        retry=True,
        tries=source.follow_up,
        completes=(source.follow_up,),
        barrier=is_last,
    )


def offers_query(manager: str, names: tuple[str, ...], every: bool = True, lift: str = "") -> tuple[str, ...]:
    """Return the query that `offers` runs."""
    backend = backend_for(manager)
    options: list[str] = []
    if every:
        options += backend.every
    if lift:
        options += backend.lift(lift)
    return backend.offers((*options, *names))


def offers(
    observed: Packages, history: History, names: tuple[str, ...], every: bool = True, lift: str = ""
) -> tuple[Offer, ...]:
    """Return the versions of the named packages that the index offers, newest first for each name.

    `every` includes module streams that are not enabled. `lift` names a repository whose excludes are ignored. An
    index that is stale and unreadable offers nothing; one that is fresh and unreadable raises StepFailed. A package
    that leads to another driver branch is no offer.
    """
    backend = backend_for(observed.manager)
    argv = offers_query(observed.manager, names, every, lift)
    answer = history.ask(argv)
    if answer.rc not in backend.nothing:
        if _freshness(observed, history) == STAMP:
            cause = f"{' '.join(argv[:2])} cannot list the available packages"
            raise StepFailed(with_output(cause, last_lines(answer.err.strip() or answer.out)))
        return ()
    offered = without_transitional(history.ask, observed.manager, backend.read_offers(answer.out))
    return tuple(sorted(offered, key=lambda offer: (offer.name, version_key(offer.version)), reverse=True))


def not_offered(builder: PlanBuilder, action: str, message: str, refreshed: str, retryable: bool = True) -> None:
    """Plan a failed step for a missing package, or an unknown step if a refresh may still find it.

    `refreshed` is the return value of `refresh`.
    """
    if refreshed:
        builder.add(unknown_step(action, refreshed))
    else:
        builder.add(fail(action, f"{message} {builder.source_advice}".rstrip(), retryable=retryable))


def failure_output(answer: Answer) -> str:
    """Return the end of a failed command's output, on one line."""
    output = " ".join((answer.err.strip() or answer.out.strip()).split())
    return output[-600:] or f"it exited with {answer.rc} and no output"
