# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Split a playbook run by host, so that one run can play a different case on each of its hosts."""

from __future__ import annotations

from typing import Any

from tests.sim.controller import Played


class HostRun:
    """One host's part of a run with `as_json`. The host of the case "one" is one-01."""

    def __init__(self, played: Played, case: str) -> None:
        events, host = played.events(), f"{case}-01"
        self.tasks = [task for task in events["tasks"] if task["host"] == host and task["status"] != "skipped"]
        stats = events["stats"][host]
        self.recap = {key: stats[key] for key in ("ok", "changed", "failures", "unreachable", "rescued") if stats[key]}
        self.failed = bool(stats["failures"] or stats["unreachable"])
        self.errors = [str(task["result"].get("msg")) for task in self.tasks if task["status"] == "failed"]

    def results(self, action: str) -> list[dict[str, Any]]:
        """Return the results of a module's tasks, in order."""
        return [task["result"] for task in self.tasks if task["action"].endswith(action)]

    @property
    def status(self) -> dict[str, Any]:
        """The result of the role bcd_converge."""
        return self.results("_converge")[-1]

    @property
    def states(self) -> dict[str, str]:
        """The state of each unit in `status`."""
        return {unit["unit"]: unit["state"] for unit in self.status["units"]}
