# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Environments that kill or pause a playbook, for `controller.playbook(..., as_json=True, variables=...)`.

A place is a task's name, or the first words of the line that a host's stage prints in a rollout, reboot or reset.
"""

from __future__ import annotations

import tempfile
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

ENABLED = {"ANSIBLE_CALLBACKS_ENABLED": "sim_interrupt"}


def kill_at(place: str) -> dict[str, str]:
    """Return the environment of a run that is killed at the place."""
    return {**ENABLED, "KILL_AT": place}


@contextmanager
def before(place: str, function: Callable[[], object]) -> Iterator[dict[str, str]]:
    """Yield the environment of a run that waits for `function` each time it reaches the place."""
    is_over = threading.Event()

    def serve(file: Path) -> int:
        calls = 0
        while not is_over.wait(0.05):
            if file.exists():
                try:
                    function()
                finally:
                    file.unlink()
                calls += 1
        return calls

    with tempfile.TemporaryDirectory() as folder, ThreadPoolExecutor(1) as pool:
        file = Path(folder, "waiting")
        served = pool.submit(serve, file)
        try:
            yield {**ENABLED, "WAIT_AT": place, "WAIT_FILE": str(file)}
        finally:
            is_over.set()
    assert served.result(), f"The run never reached {place!r}."
