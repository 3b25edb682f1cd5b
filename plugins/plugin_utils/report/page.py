# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Render the fleet document as one self-contained HTML page.

The content security policy allows no network access, and only the page's own style and scripts, by their digests. The
page is complete without scripts; they add filtering and a side panel. Each page_*.py file prepares the data of a part
of the page for its template in templates/.
"""

from __future__ import annotations

import base64
import hashlib
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from markupsafe import Markup

from ...module_utils.operations.diagnostics.owners import is_sick
from .page_devices import GpuDiagrams
from .page_fleet import render_gpu_usage, render_health, render_patching, render_pools, render_removals, render_waits
from .page_history import render_history, state_history
from .page_host import render_host
from .page_labels import MARKS, failing_first, host_state
from .page_matrix import narrow_screen_style, render_matrix
from .page_units import UnitEntries
from .templating import render

# Runs in the head, so that the browser does not lay out the parts that the main script takes over.
EARLY_SCRIPT = Markup('document.documentElement.classList.add("scripted");')


def render_page(document: Mapping[str, Any], at: str = "", runs: Sequence[Mapping[str, Any]] = ()) -> str:
    """Return the page of a fleet document (see document.py).

    `at` is the time to show, or "". `runs` are the stored runs (see history.py), oldest first and ending with this one.
    """
    hosts = failing_first(document["hosts"])
    anchors = {name: f"h{number}" for number, name in enumerate(hosts)}
    entries = UnitEntries(hosts)
    diagrams = GpuDiagrams()
    style = _embeddable(_read_asset("page.css") + narrow_screen_style(hosts))
    script = _embeddable(_read_asset("page_rows.js") + _read_asset("page_panel.js"))
    host_sections = [
        render_host(name, host, anchors[name], entries, diagrams, state_history(name, runs))
        for name, host in hosts.items()
    ]
    page = render(
        "page",
        policy=_content_security_policy(style, script),
        style=style,
        early_script=EARLY_SCRIPT,
        script=script,
        source=document.get("source"),
        at=at,
        tiles=_tiles(document["summary"], hosts),
        pools=render_pools(hosts),
        history=render_history(hosts, runs, anchors),
        patching=render_patching(document, anchors),
        health=render_health(hosts, anchors),
        removals=render_removals(hosts, anchors),
        matrix=render_matrix(hosts, anchors, entries),
        waits=render_waits(hosts, anchors),
        gpu_usage=render_gpu_usage(hosts, anchors),
        entries=entries.all,
        anchors=anchors,
        host_sections=host_sections,
        gpu_backgrounds=diagrams.render_backgrounds(),
    )
    return f"<!DOCTYPE html>\n{page}\n"


def _read_asset(name: str) -> str:
    return (Path(__file__).parent / name).read_text(encoding="utf-8")


def _embeddable(code: str) -> Markup:
    """Mark a style or script as safe, after checking that it cannot end its own element."""
    if "</" in code or "<!--" in code:
        raise ValueError(
            'A style or script of the report contains "</" or "<!--", which would end its element. Split that text.'
        )
    return Markup(code)


def _content_security_policy(style: str, script: str) -> str:
    directives = (
        "default-src 'none'",
        f"style-src 'sha256-{_digest(style)}'",
        f"script-src 'sha256-{_digest(EARLY_SCRIPT)}' 'sha256-{_digest(script)}'",
        "base-uri 'none'",
        "form-action 'none'",
        "require-trusted-types-for 'script'",
    )
    return "; ".join(directives)


def _digest(code: str) -> str:
    return base64.b64encode(hashlib.sha256(code.encode()).digest()).decode()


def _tiles(summary: Mapping[str, Any], hosts: Mapping[str, Any]) -> list[tuple[str, int, str, str]]:
    """Return the counts at the top of the page: label, count, CSS class, and the filter that a click applies."""
    states = [host_state(host) for host in hosts.values()]
    states += ["sick" for host in hosts.values() if host_state(host) == "failed" and is_sick(host)]  # counted as both
    return [
        ("hosts", summary["hosts"], "plain", "all"),
        *((MARKS[state][1], states.count(state), state, f"state={state}") for state in MARKS),
        ("must not reboot", summary.get("next_boot_broken", 0), "failed", "why=NextBootBroken"),
        ("patch overdue", summary.get("overdue", 0), "overdue", "is=overdue"),
        ("with drift", summary["drifted"], "plain", "is=drift"),
        ("with removals", summary.get("removals", 0), "removal", "is=removal"),
        ("need a reboot", summary["reboot_required"], "plain", "why=RebootRequired"),
        ("will need a reboot", summary["reboot_later"], "later", "why=RebootLater"),
    ]
