# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Kill or pause a run at the start of a task or of a host's stage. tests/sim/interrupt.py sets it up."""

from __future__ import annotations

DOCUMENTATION = """
name: sim_interrupt
type: aggregate
short_description: kill or pause the run at a task
description:
  - For the tests of this collection.
author: bettercompute
"""

import os
import signal
import time
import typing as t
from collections.abc import Callable

from ansible.plugins.callback import CallbackBase


class CallbackModule(CallbackBase):
    """Kills the run at KILL_AT. At WAIT_AT, creates WAIT_FILE and waits until it is gone."""

    CALLBACK_VERSION = 2.0
    CALLBACK_TYPE = "aggregate"
    CALLBACK_NAME = "sim_interrupt"
    CALLBACK_NEEDS_ENABLED = True

    def v2_playbook_on_start(self, playbook: t.Any) -> None:
        """Watch the lines of the workers, which inherit this. A callback would hear of them too late."""
        run, display = os.getpid(), self._display.display

        def watch(msg: str, *arguments: t.Any, **options: t.Any) -> None:
            display(msg, *arguments, **options)
            if os.getpid() != run:
                _interrupt(run, lambda stage: f": {stage}" in msg)

        self._display.display = watch

    def v2_playbook_on_task_start(self, task: t.Any, is_conditional: bool) -> None:
        """Interrupt the run if this is the task."""
        _interrupt(os.getpid(), lambda name: name == task.get_name())


def _interrupt(run: int, is_here: Callable[[str], bool]) -> None:
    if "KILL_AT" in os.environ and is_here(os.environ["KILL_AT"]):
        os.kill(run, signal.SIGKILL)
        while os.getppid() == run:  # a worker goes on, as an orphan
            time.sleep(0.05)
    if "WAIT_AT" in os.environ and is_here(os.environ["WAIT_AT"]):
        open(os.environ["WAIT_FILE"], "w", encoding="utf-8").close()
        while os.path.exists(os.environ["WAIT_FILE"]):
            time.sleep(0.05)
