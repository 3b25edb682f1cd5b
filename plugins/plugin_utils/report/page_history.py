# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The "Run history" part of the HTML report: a bar for each stored run, and the changes since the previous one."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from itertools import groupby
from typing import Any

from markupsafe import Markup

from .page_labels import host_state, state_name
from .templating import render

Run = Mapping[str, Any]
HEIGHT = 90  # of the chart; its width follows from the number of runs
BAR_SPACING = 20
BAR_WIDTH = 15
MIN_BAR_HEIGHT = 1.5  # keeps one host in a thousand visible
STACK_ORDER = ("unmanaged", "converged", "progressing", "unknown", "unreachable", "failed", "sick")  # upwards
MAX_STATE_CHANGES = 5


def render_history(hosts: Mapping[str, Any], runs: Sequence[Run], anchors: Mapping[str, str]) -> Markup:
    """Render the section, or nothing without an earlier run. `runs` are oldest first and end with this one."""
    if len(runs) < 2:
        return Markup()
    counts = [_count_states(run) for run in runs]
    top_down = STACK_ORDER[::-1]
    return render(
        "history",
        runs=[
            {
                "at": _format_time(run["at"]),
                "source": run.get("source"),
                "counts": count,
                "drifted": _count(run, "drifted"),
            }
            for run, count in zip(runs, counts)
        ],
        changes=_changes_since(runs[-2], hosts),
        anchors=anchors,
        bars=_bar_paths(counts),
        width=len(runs) * BAR_SPACING,
        height=HEIGHT + 4,
        latest=", ".join(f"{counts[-1][state]} {state_name(state)}" for state in top_down if counts[-1][state]),
        legend=[state for state in top_down if any(count[state] for count in counts)],
    )


def state_history(name: str, runs: Sequence[Run]) -> str:
    """Describe a host's states over the runs: "converged in 9, then failed in 2". Return "" for a single run."""
    states = [
        _stored_state(run["hosts"][name]) for run in runs if isinstance((run.get("hosts") or {}).get(name), Mapping)
    ]
    streaks = [f"{state_name(state)} in {len(list(streak))}" for state, streak in groupby(states)]
    return ", then ".join(streaks[-MAX_STATE_CHANGES:]) if len(states) > 1 else ""


def _count_states(run: Run) -> dict[str, int]:
    """Count a run's hosts by displayed state: a progressing host with a failed unit counts as failed."""
    counts = {state: _count(run, state) for state in STACK_ORDER}
    failing = max(counts["failed"], _count(run, "failing"))
    counts.update(failed=failing, progressing=max(0, counts["progressing"] + counts["failed"] - failing), sick=0)
    for host in (run.get("hosts") or {}).values():
        if isinstance(host, Mapping) and _stored_state(host) == "sick" and counts.get(str(host.get("state"))):
            counts[host["state"]] -= 1
            counts["sick"] += 1
    return counts


def _count(run: Run, key: str) -> int:
    summary = run.get("summary")
    value = summary.get(key) if isinstance(summary, Mapping) else None
    return value if isinstance(value, int) and value > 0 else 0


def _bar_paths(counts: Sequence[Mapping[str, int]]) -> dict[str, str]:
    """Return one SVG path for each state, which draws that state's segment of every bar."""
    largest = max(sum(run.values()) for run in counts)
    paths = dict.fromkeys(STACK_ORDER, "")
    for number, run in enumerate(counts):
        bottom = float(HEIGHT)
        for state in STACK_ORDER:
            if run[state]:
                height = max(HEIGHT * run[state] / largest, MIN_BAR_HEIGHT)
                paths[state] += f"M{number * BAR_SPACING} {bottom:.1f}v-{height:.1f}h{BAR_WIDTH}v{height:.1f}z"
                bottom -= height
    return paths


def _changes_since(previous: Run, hosts: Mapping[str, Any]) -> list[tuple[str, list[str]]]:
    """Return each kind of state change since the previous run, with its hosts."""
    stored = previous.get("hosts") or {}
    before = {name: _stored_state(host) for name, host in stored.items() if isinstance(host, Mapping)}
    changes: dict[str, list[str]] = {}
    for name, host in hosts.items():
        if name not in before:
            changes.setdefault("new in this run", []).append(name)
        elif before[name] != host_state(host):
            changes.setdefault(f"{state_name(before[name])} → {state_name(host_state(host))}", []).append(name)
    rows = sorted(changes.items())
    if missing := sorted(set(before) - set(hosts)):
        rows.append(("not in this run", missing))
    return rows


def _stored_state(host: Mapping[str, Any]) -> str:
    if host.get("failing") or host.get("state") == "failed":
        return "failed"
    return "sick" if host.get("sick") else str(host.get("state"))


def _format_time(at: Any) -> str:
    """Shorten 2026-12-01T04:05:06Z to 2026-12-01 04:05. Return any other value as text."""
    match = re.fullmatch(r"(\d{4}-\d\d-\d\d)T(\d\d:\d\d):\d\dZ", str(at))
    return " ".join(match.groups()) if match else str(at)
