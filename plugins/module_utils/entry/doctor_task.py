# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Answer a task of the module host_doctor."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ..operations.diagnostics.doctor.run import doctor_result, failure_message


def task_result(params: Mapping[str, Any]) -> dict[str, Any]:
    """Return the findings and any capture, with a `msg` if the task fails."""
    result = doctor_result(params["expected_rdma_ports"], params["expected_rdma_rate"])
    if params["capture"]:
        from .capture.run import with_capture

        result = with_capture(result)
    message = result.get("msg") or failure_message(result, params["fail_on"])
    return {**result, "msg": message} if message else result
