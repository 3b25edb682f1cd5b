# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Send the requests of later actions along with an earlier one's, because each costs a login and a start of Python.

A later action still builds its own request. If the batch has the answer to exactly that one, it sends nothing.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterable, Sequence
from pathlib import Path

from ansible import constants

from .request import Request


class Batch:
    """`waiting` go along with the next call. The host may leave any of them unanswered."""

    def __init__(self, waiting: Iterable[Request | None] = ()) -> None:
        self.waiting = list(filter(None, waiting))
        self.answers: dict[str, str] = {}

    def take_waiting(self) -> list[Request]:
        """Return the waiting requests, once."""
        waiting = self.waiting
        self.waiting = []
        return waiting

    def add_answers(self, requests: Sequence[Request], lines: Sequence[str]) -> None:
        """Keep the program's line of output for each request that has one."""
        self.answers.update(zip(map(_digest, requests), lines))

    def take_answer(self, request: Request) -> str | None:
        """Return the line that answers the request, once, or None."""
        return self.answers.pop(_digest(request), None) if self.answers else None

    def save(self, host: str) -> None:
        """Leave the answers to the host's next task, which has a process of its own."""
        if self.answers:
            _path(host).write_text(json.dumps(self.answers), encoding="ascii")

    @classmethod
    def load(cls, host: str) -> Batch:
        """Return the answers that the host's last task has left, once."""
        batch = cls()
        path = _path(host)
        if path.exists():
            batch.answers = json.loads(path.read_bytes())
            path.unlink()
        return batch


def _digest(request: Request) -> str:
    """A request may have secrets."""
    return hashlib.sha256(json.dumps(request, sort_keys=True).encode()).hexdigest()


def _path(host: str) -> Path:
    """Only the user can read Ansible's directory, which ends with the run."""
    return Path(constants.DEFAULT_LOCAL_TMP, f"bcd-answers-{hashlib.sha256(host.encode()).hexdigest()}")
