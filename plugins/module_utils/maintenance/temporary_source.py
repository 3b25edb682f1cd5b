# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Let a precheck add a unit's package source, and leave the host's sources as they were."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from functools import partial

from ..engine.file_steps import ensure_absent, ensure_file
from ..engine.host import Host
from ..engine.observations import File
from ..engine.outcome import Outcome
from ..engine.plan import History, Plan, PlanBuilder, Unit
from ..engine.reconcile import Goal, converge
from ..engine.state_files import StateFiles
from ..errors import StepFailed
from ..system.distribution import distribution
from ..system.packages.index import refresh
from ..system.packages.model import Packages
from ..system.packages.probe import detect_manager
from ..system.packages.source_files import ManagedSource
from ..system.packages.sources import MANAGERS, existing_files, index_source

Observed = tuple[Packages, dict[str, File]]


@contextmanager
def temporary_source(host: Host, records: StateFiles, source: ManagedSource, *pins: str) -> Iterator[None]:
    """Put the files of the source and its pins back when the block ends. Raises StepFailed."""
    # In the order in which they are added. Each manager's key and source file may share a path with another's.
    paths = tuple(dict.fromkeys((*pins, *map(source.key_path, MANAGERS), *map(source.path, MANAGERS))))
    before = {} if host.predicted else existing_files(host, *paths)
    try:
        yield
    finally:
        if not host.predicted and existing_files(host, *paths) != before:
            probe = partial(_probe, paths)
            plan = partial(_plan_restore, source)
            unit = Unit("rollback", (), dict, probe, plan, lambda _observed, _history: Plan(), recorded=False)
            raise_failure(converge(Goal(unit, before), host, records.in_memory()))


def _probe(paths: tuple[str, ...], host: Host, _before: object, _history: History) -> Observed:
    distro = distribution(host)
    return Packages(detect_manager(host, distro), distro), existing_files(host, *paths)


def _plan_restore(source: ManagedSource, before: Mapping[str, File], observed: Observed, history: History) -> Plan:
    """Put the source's files back. An earlier source needs its index again, if it still answers."""
    builder = PlanBuilder()
    packages, files = observed
    for path, file in before.items():
        if files.get(path) != file:
            ensure_file(builder, path, file.text, files.get(path), mode=file.mode)
    for path in reversed(files):
        ensure_absent(builder, path, None if path in before else files[path])
    path = source.path(packages.manager)
    if path in before and files != before:
        refresh(builder, packages, history, index_source(source, packages.manager, None, path), changed=True)
    return builder.plan()


def raise_failure(outcome: Outcome) -> None:
    """Raise StepFailed if the unit has failed."""
    if outcome.failure is not None:
        raise StepFailed(outcome.failure.message, retryable=outcome.failure.retryable)
