# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Answer a task of the module host_doctor."""

from __future__ import annotations

import os
from collections.abc import Mapping
from typing import Any

from ..operations.diagnostics.doctor.run import doctor_result, failure_message
from ..operations.diagnostics.doctor.state import WARNING, Finding
from .interpreter import why_uncached


def task_result(params: Mapping[str, Any], interpreter: str = "") -> dict[str, Any]:
    """Return the findings and any capture, with a `msg` if the task fails.

    `interpreter` is that of the bcd program. An ordinary module has none, because it is never cached.
    """
    result = doctor_result(params["expected_rdma_ports"], params["expected_rdma_rate"], _check_python(interpreter))
    if params["capture"]:
        from .capture.run import with_capture

        result = with_capture(result)
    message = result.get("msg") or failure_message(result, params["fail_on"])
    return {**result, "msg": message} if message else result


def _check_python(interpreter: str) -> tuple[Finding, ...]:
    """Only root's tasks use the cache."""
    reason = why_uncached(interpreter) if interpreter and os.geteuid() == 0 else ""
    if not reason:
        return ()
    message = (
        f"Tasks take several times as long, because bcd keeps no compiled program for {interpreter}: {reason}. "
        "Correct that, or set ansible_python_interpreter to the system Python, such as /usr/bin/python3."
    )
    return (Finding("python", WARNING, message),)
