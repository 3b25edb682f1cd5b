# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The "Unit details" part of the HTML report: the steps, waits and diffs of each unit.

Hosts with the same result share one entry. This keeps the page of a thousand hosts small, and shows each diff once.
"""

from __future__ import annotations

import difflib
from collections.abc import Mapping
from typing import Any, NamedTuple

from markupsafe import Markup

from ...module_utils.converge.summary import removal_label
from ...module_utils.engine.codes import Reason
from ...module_utils.engine.results import UnitResult
from ...module_utils.engine.unit_names import unnamed
from ...module_utils.formats.text import counted
from .messages import collapse_steps, has_only_host_wide, host_wide_reasons, mask_host_name, reasons
from .page_labels import unit_position, unit_state, unit_summary
from .templating import render

MAX_DIFF_LINES = 1000  # comparing takes quadratic time


class UnitEntry(NamedTuple):
    """A unit's result, which is the same on all of `hosts`."""

    anchor: str
    unit: str
    state: str
    summary: str
    article: Markup
    hosts: list[str]


class _Occurrence(NamedTuple):
    host: str
    unit: UnitResult
    host_wide: list[tuple[Reason, str]]  # the reasons that all units of the host report


class UnitEntries:
    """The distinct unit results of a fleet, in the order of a pass. `anchors` maps (host, unit) to its entry."""

    def __init__(self, hosts: Mapping[str, Any]) -> None:
        by_article: dict[Markup, list[_Occurrence]] = {}
        for name, host in hosts.items():
            host_wide = host_wide_reasons(host)
            for unit in host["units"]:
                if has_details(unit) and not has_only_host_wide(unit, host_wide):
                    article = _render_unit(_mask_all(name, unit), host_wide)
                    by_article.setdefault(article, []).append(_Occurrence(name, unit, host_wide))
        self.anchors: dict[tuple[str, str], str] = {}
        self.all: list[UnitEntry] = []
        for number, (masked, occurrences) in enumerate(sorted(by_article.items(), key=lambda item: _order(item[1]))):
            _host, unit, host_wide = occurrences[0]
            names = [each.host for each in occurrences]
            article = masked if len(names) > 1 else _render_unit(unit, host_wide)
            entry = UnitEntry(f"u{number}", unit["unit"], unit_state(unit), unit_summary(unit), article, names)
            self.all.append(entry)
            self.anchors.update({(name, entry.unit): entry.anchor for name in names})


def has_details(unit: UnitResult) -> bool:
    """Return whether a unit has more to report than that it is converged."""
    parts = ("steps", "pending", "conditions", "notes", "diff")
    return unit["state"] != "converged" or bool(removal_label(unit)) or any(unit.get(part) for part in parts)


def _order(occurrences: list[_Occurrence]) -> tuple[int, str, int]:
    name = occurrences[0].unit["unit"]
    return unit_position(name), name, -len(occurrences)


def _mask_all(host: str, value: Any) -> Any:
    """Replace the host's name with a placeholder in every string of a value."""
    if isinstance(value, str):
        return mask_host_name(host, value)
    if isinstance(value, Mapping):
        return {key: _mask_all(host, item) for key, item in value.items()}
    return [_mask_all(host, item) for item in value] if isinstance(value, list) else value


def _render_unit(unit: UnitResult, host_wide: list[tuple[Reason, str]]) -> Markup:
    name = unit["unit"]
    return render(
        "unit",
        unit=unit,
        removal=removal_label(unit),
        reasons=[(reason, unnamed(name, text)) for reason, text in reasons(unit) if (reason, text) not in host_wide],
        steps=[(unnamed(name, action), _step_remarks(step)) for action, step in collapse_steps(unit["steps"])],
        notes=[unnamed(name, note) for note in unit["notes"]],
        diffs=[_diff(each) for each in unit["diff"]],
    )


def _step_remarks(step: Mapping[str, Any]) -> str:
    words = []
    if step["disruption"] not in ("", "none"):
        words.append(step["disruption"])
    if step["done"]:
        words.append("done")
    return f" ({', '.join(words)})" if words else ""


def _diff(diff: Mapping[str, str]) -> dict[str, Any]:
    """Return a diff's caption, with `have` and `want` for a single value, or unified diff `lines` for a file."""
    before = diff["before"]
    after = diff["after"]
    caption = diff["after_header"] or diff["before_header"]
    if diff["before_header"] not in ("", caption):
        caption = f"{diff['before_header']} → {caption}"
    if before == after:
        return {"caption": caption}
    if max(before.count("\n"), after.count("\n")) <= 1 and before:
        return {"caption": caption, "have": before.strip("\n"), "want": after.strip("\n")}
    have = before.splitlines()
    want = after.splitlines()
    unified = difflib.unified_diff(have[:MAX_DIFF_LINES], want[:MAX_DIFF_LINES], "current", "desired", lineterm="")
    lines = [(_line_class(line, number), line) for number, line in enumerate(unified)]
    excess = max(len(have), len(want)) - MAX_DIFF_LINES
    if excess > 0:
        lines.append(("at", f"… and {counted(excess, 'more line')}"))
    return {"caption": caption, "lines": lines}


def _line_class(line: str, number: int) -> str:
    if number < 2 or line.startswith("@@"):
        return "at"
    return {"+": "add", "-": "del"}.get(line[:1], "same")
