# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The matrix of hosts and units in the HTML report, and the form with which the page's script filters it."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from markupsafe import Markup

from ...module_utils.engine.unit_names import ORDER
from ...module_utils.formats.text import counted
from ...module_utils.holds.assignment import UNIT
from ...module_utils.operations.diagnostics.owners import is_sick
from ...module_utils.operations.diagnostics.text import is_overdue
from .document import PLACE_KEYS, removals_of
from .messages import CATEGORY_TITLES, unit_categories
from .page_labels import MARKS, UNIT_MARKS, host_state, unit_position, unit_state, unit_summary
from .page_units import UnitEntries
from .templating import render

Options = list[tuple[str, str]]  # the value and text of each option of a drop-down list
FLAG_OPTIONS = [
    ("drift", "hosts with drift"),
    ("removal", "hosts with removals"),
    ("reboot", "hosts that need a reboot"),
    ("held", "hosts with holds"),
]


class Cell(NamedTuple):
    """A unit of one host. `anchor` links to its entry, if it has one."""

    state: str
    text: str
    anchor: str | None


def render_matrix(hosts: Mapping[str, Any], anchors: Mapping[str, str], entries: UnitEntries) -> Markup:
    """Render the section with a row for each host."""
    units = _unit_columns(hosts)
    return render(
        "matrix",
        rows=[(name, host, _filter_data(host), _cells(name, host, entries)) for name, host in hosts.items()],
        units=units,
        has_pools=_has_pools(hosts),
        anchors=anchors,
        selects=_selects(hosts, units),
    )


def narrow_screen_style(hosts: Mapping[str, Any]) -> str:
    """Return the CSS that labels each cell with its unit on a narrow screen, where rows become cards."""
    rules = "".join(
        f'.matrix td:nth-child({number})::before{{content:"{unit}"}}'
        for number, unit in enumerate(_unit_columns(hosts), 4 if _has_pools(hosts) else 3)
        if unit in (*ORDER, UNIT)  # any other name is untrusted, and must not reach the style
    )
    return f"@media screen and (max-width:46rem){{{rules}}}\n"


def _unit_columns(hosts: Mapping[str, Any]) -> list[str]:
    return sorted(dict.fromkeys(unit["unit"] for host in hosts.values() for unit in host["units"]), key=unit_position)


def _has_pools(hosts: Mapping[str, Any]) -> bool:
    return any(host.get("pool") for host in hosts.values())


def _filter_data(host: Mapping[str, Any]) -> dict[str, str]:
    """Return the data-* attributes by which the script filters a row."""
    flags = {
        "sick": is_sick(host),
        "overdue": is_overdue(host),
        "drift": host["drift"],
        "reboot": host["reboot_required"] or (host.get("reboot") or {}).get("required"),
        "removal": removals_of(host),
        "held": host.get("holds") or (host.get("devices") or {}).get("holds"),
    }
    return {
        "state": host_state(host),
        **{key: str(host.get(key) or "") for key in PLACE_KEYS},
        "why": " ".join(sorted({f"{unit}:{category}" for unit, category in unit_categories(host)})),
        "is": " ".join(flag for flag, value in flags.items() if value),
    }


def _cells(name: str, host: Mapping[str, Any], entries: UnitEntries) -> dict[str, Cell]:
    cells = {}
    for unit in host["units"]:
        state = unit_state(unit)
        text = unit_summary(unit)
        releases = _releases(host["devices"]) if unit["unit"] == UNIT and host.get("devices") else []
        if releases:
            text = ", ".join([*releases, text])
            if state != "failed":
                state = "removal"
        mark = UNIT_MARKS.get(state, ("?", ""))[0]
        # A converged unit shows only its mark, which the legend explains.
        text = mark if state == "converged" else f"{mark} {text}"
        cells[unit["unit"]] = Cell(state, text, entries.anchors.get((name, unit["unit"])))
    return cells


def _releases(devices: Mapping[str, Any]) -> list[str]:
    labels = {"released": "would be released", "releasing": "being released"}
    return [f"{counted(len(devices[key]), 'hold')} {label}" for key, label in labels.items() if devices[key]]


def _selects(hosts: Mapping[str, Any], units: list[str]) -> list[tuple[str, str, Options]]:
    """Return the name, label and options of each drop-down list of the form."""
    return [
        ("state", "State", _state_options(hosts)),
        *((key, key.capitalize(), _place_options(hosts, key)) for key in PLACE_KEYS),
        ("unit", "Unconverged unit", [(unit, unit) for unit in units]),
        ("why", "Reason", _reason_options(hosts)),
        ("is", "Show only", _flag_options(hosts)),
    ]


def _flag_options(hosts: Mapping[str, Any]) -> Options:
    if any(map(is_overdue, hosts.values())):
        return [*FLAG_OPTIONS, ("overdue", "overdue hosts")]
    return FLAG_OPTIONS


def _state_options(hosts: Mapping[str, Any]) -> Options:
    used = set(map(host_state, hosts.values()))
    if any(map(is_sick, hosts.values())):
        used.add("sick")
    return [(state, name) for state, (_mark, name) in MARKS.items() if state in used]


def _place_options(hosts: Mapping[str, Any], key: str) -> Options:
    used = {str(host[key]) for host in hosts.values() if host.get(key)}
    return [(place, place) for place in sorted(used)]


def _reason_options(hosts: Mapping[str, Any]) -> Options:
    used = {category for host in hosts.values() for _unit, category in unit_categories(host)}
    known = [(category, title) for category, title in CATEGORY_TITLES.items() if category in used]
    return known + [(category, category) for category in sorted(used.difference(CATEGORY_TITLES))]
