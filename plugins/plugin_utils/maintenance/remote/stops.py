# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The exceptions that end or interrupt a host's sequence."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from ...sentences import sentences
from ..model.blocker import Blocker, Effect, Reason
from ..model.canary_state import VersionsRequest


class Stop(Exception):
    """The host cannot go on. Before its change, the blocker's effect applies; afterwards, the host has failed."""

    def __init__(self, blocker: Blocker, *, jobs: str = "", is_changed: bool = False) -> None:
        super().__init__(blocker.message)
        self.blocker = blocker._replace(cause=sentences(blocker.cause))
        self.jobs = jobs  # describes those that have outlasted the drain
        self.is_changed = is_changed


def stop_if(problem: str | Reason | None, code: str, effect: Effect = Effect.FAIL, prefix: str = "") -> None:
    """Raise Stop if there is a problem."""
    reason = Reason(problem) if isinstance(problem, str) else problem
    if reason and reason.cause:
        raise Stop(Blocker(code, effect, prefix + reason.cause, reason.fix, reason.remedy))


@contextmanager
def changing() -> Iterator[None]:
    """Mark a Stop in the block as one after which the host may not return to service unverified."""
    try:
        yield
    except Stop as stop:
        stop.is_changed = True
        raise


class OutsideWindow(Exception):
    """The window has closed since the preview, and the run has not touched the host."""

    def __init__(self, blocker: Blocker) -> None:
        super().__init__(blocker.message)
        self.blocker = blocker


class Displaced(Exception):
    """Another run has the host's lease, so this one must not even clean up."""


class CanaryDue(Exception):
    """The host has to wait for another one, and then replay its sequence. `request` is the one to repeat."""

    def __init__(self, request: VersionsRequest) -> None:
        super().__init__(request.versions)
        self.request = request


class TaskFileDue(Exception):
    """The playbook has to run a task file, and then add its error, or "", to the journal."""

    def __init__(self, file: str) -> None:
        super().__init__(file)
        self.file = file
