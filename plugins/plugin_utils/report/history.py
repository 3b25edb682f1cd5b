# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The small record that is stored for each run, from which the report shows the fleet's history."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Mapping
from datetime import datetime
from pathlib import Path
from typing import Any

from ...module_utils.operations.diagnostics.owners import is_sick
from .document import PLAN, STATUS
from .shapes import BOOLEAN, NUMBER, TEXT, ByName, Each, Maybe, ShapeError, fit

NAME = re.compile(rf"[0-9]{{8}}T[0-9]{{6}}Z-(?:{PLAN}|{STATUS})\.json")
COUNTS = ByName(NUMBER)
RUN = {
    "at": TEXT,
    "source": TEXT,
    "summary": COUNTS,
    "pools": ByName(COUNTS),
    "hosts": ByName(
        {"state": TEXT, **dict.fromkeys(("drift", "failing", "waits"), Each(TEXT)), "sick": Maybe(BOOLEAN)}
    ),
}


def run_file_name(document: Mapping[str, Any], now: datetime) -> str:
    """Return the file name of a run. Names start with the UTC time, so they sort chronologically."""
    return f"{now:%Y%m%dT%H%M%SZ}-{document['source']}.json"


def run_record(document: Mapping[str, Any], now: datetime) -> dict[str, Any]:
    """Return the record of a run: `at` ("2026-12-01T04:05:06Z"), `source`, `summary` and `hosts`.

    Each host has its `state`, the units with `drift`, the `failing` units, and the distinct reasons for which it
    `waits`. A sick one also has `sick`.
    """
    return {
        "at": f"{now:%Y-%m-%dT%H:%M:%SZ}",
        "source": document["source"],
        "summary": document["summary"],
        "hosts": {name: _host(host) for name, host in document["hosts"].items()},
    }


def _host(host: Mapping[str, Any]) -> dict[str, Any]:
    waits = {wait["reason"] for unit in host["units"] for wait in unit["pending"]}
    failing = list(host["failing"])
    sick = {"sick": True} if is_sick(host) else {}
    return {"state": host["state"], "drift": list(host["drift"]), "failing": failing, "waits": sorted(waits), **sick}


def split_newest(names: Iterable[str], keep: int) -> tuple[list[str], list[str]]:
    """Split a folder's run files into the newest `keep`, oldest first, and the older ones."""
    runs = sorted(name for name in names if NAME.fullmatch(name))
    first = max(0, len(runs) - keep)
    return runs[first:], runs[:first]


def read_runs(paths: Iterable[Path]) -> list[dict[str, Any]]:
    """Return the runs in these files. Skip a file that is invalid or has disappeared."""
    runs = []
    for path in paths:
        try:
            stored = json.loads(path.read_text(encoding="utf-8"))
            summary = dict(stored["summary"])
            run = fit({**stored, "pools": summary.pop("pools", {}), "summary": summary}, RUN)
        except (OSError, ValueError, KeyError, TypeError, RecursionError, ShapeError):
            continue
        pools = run.pop("pools")
        for host in run["hosts"].values():
            if not host["sick"]:
                del host["sick"]
        runs.append({**run, "summary": {**run["summary"], "pools": pools}})
    return runs
