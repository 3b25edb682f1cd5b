# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Return a launch's NodeStatuses as statistics, which AWX keeps as the job's artifacts.

Every host of the launch gets a status before any is contacted, because Ansible may drop a host without running a task
for it. Ansible merges the host's own status over that one.
"""

from __future__ import annotations

import json
from typing import Any

from ..templates import as_data
from ..variables import Variables
from .document import NodeSpec
from .launch import read_launch
from .reply import RUN_ID, as_document, status_path
from .status import Status, add_error, new_status

STATUSES = "bcd_node_statuses"


def first_statuses(variables: Variables, is_plan: bool) -> dict[str, Any]:
    """Return a task's result with a status for each name in the launch. Raises InvalidVariable."""
    known = set(variables.values["groups"]["all"])
    statuses = {}
    for name in read_launch(variables.values):
        status = new_status(name, "plan" if is_plan else "converge", RUN_ID, NodeSpec({}, {}))
        if name not in known:
            add_error(status, "InvalidSpec", f"The inventory has no host {name}. Use the host's inventory name.")
        statuses[name] = as_document(status)
    return {**_as_statistics(statuses), "unknown": as_data(sorted(statuses.keys() - known))}


def final_status(host: Variables) -> dict[str, Any]:
    """Return a task's result with the status that this run wrote for the host, if it did. Raises InvalidVariable."""
    try:
        status = json.loads(status_path(host).read_bytes())
    except (OSError, ValueError):  # the task that could not write it has failed the host
        return {}
    if status.get("run_id") != RUN_ID:
        return {}
    return _as_statistics({status["name"]: status})


def _as_statistics(statuses: dict[str, Status]) -> dict[str, Any]:
    return {"ansible_stats": {"data": {STATUSES: as_data(statuses)}, "per_host": False, "aggregate": True}}
