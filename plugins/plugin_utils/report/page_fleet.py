# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The fleet-wide tables of the HTML report: pools, patches, sick GPUs, removals and waits."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any

from markupsafe import Markup

from ...module_utils.operations.diagnostics.owners import all_gpus, owners_of
from ...module_utils.operations.diagnostics.text import USAGE_COLUMNS, usage_cells
from .document import UNMANAGED, removals_of
from .messages import CATEGORY_TITLES, host_messages, mask_host_name, unmask_host_name
from .page_labels import host_state
from .patching_text import HOST_COLUMNS, count_patched, describe_progress, host_groups, host_rows
from .templating import render

Hosts = Mapping[str, Mapping[str, Any]]
# Titles for hosts that returned no unit results, by state.
HOST_TITLES = {
    "unreachable": "Unreachable",
    "unknown": "No result: see the playbook's output",
    "failed": "Failed before any unit ran",
    "progressing": "Waiting before any unit can run",
}


def render_pools(hosts: Hosts) -> Markup:
    """Render one row for each pool, or nothing if the fleet has no pools."""
    members: dict[str, list[Mapping[str, Any]]] = {}
    for host in hosts.values():
        members.setdefault(str(host.get("pool") or ""), []).append(host)
    if not any(members):
        return Markup()
    names = sorted(members, key=lambda name: (not name, name))
    return render("pools", pools=[_pool_row(name, members[name]) for name in names])


def _pool_row(name: str, members: list[Mapping[str, Any]]) -> dict[str, Any]:
    return {
        "name": name,
        "sites": ", ".join(sorted({str(host["site"]) for host in members if host.get("site")})),
        "size": len(members),
        "states": Counter(map(host_state, members)),
        "drifted": sum(bool(host["drift"]) for host in members),
        "reboots": sum(bool(host["reboot_required"]) for host in members),
        "owned_gpus": _owned_gpus([gpu for host in members for gpu in all_gpus(host)]),
    }


def _owned_gpus(gpus: Sequence[Mapping[str, Any]]) -> str:
    """Count the GPUs that have an owner in whole or in part, and those that may have one."""
    if not gpus:
        return "-"
    owned = unknown = 0
    for owners in map(owners_of, gpus):
        if any(owner["certain"] for owner in owners):
            owned += 1
        elif owners:
            unknown += 1
    text = f"{owned:,} of {len(gpus):,}"
    if unknown:
        text += f", {unknown:,} unknown"
    return text


def render_patching(document: Mapping[str, Any], anchors: Mapping[str, str]) -> Markup:
    """Render the patch state of each pool and its hosts, or nothing if the fleet has none."""
    pools = []
    for pool in document.get("patching", ()):
        shown = {**pool, "patched": count_patched(pool), "progress": describe_progress(document, pool)}
        pools.append((shown, host_groups(document, pool), host_rows(document, pool)))
    if not pools:
        return Markup()
    updates: dict[tuple[str, tuple[str, ...]], list[str]] = {}
    for name, host in document["hosts"].items():
        if update := (host["patch"] or {}).get("last_update"):
            updates.setdefault((update["summary"], tuple(update["packages"])), []).append(name)
    return render("patching", pools=pools, updates=updates, columns=HOST_COLUMNS, anchors=anchors)


def render_health(hosts: Hosts, anchors: Mapping[str, str]) -> Markup:
    """Render each finding that calls for an action, with its hosts."""
    by_finding: dict[tuple[str, str], list[str]] = {}
    for name, host in hosts.items():
        for key in _findings(host):
            by_finding.setdefault(key, []).append(name)
    rows = [(*key, names) for key, names in sorted(by_finding.items())]
    return render("health", rows=rows, anchors=anchors) if rows else Markup()


def _findings(host: Mapping[str, Any]) -> set[tuple[str, str]]:
    """Return the verdict and code of each finding. The problems of an unmonitored host have no verdict."""
    findings = [finding for finding in host.get("health", ()) if finding["verdict"] != "ignore"]
    if findings:
        return {(finding["verdict"], finding["code"]) for finding in findings}
    return {("-", code) for gpu in all_gpus(host) for code in gpu["problems"]}


def render_gpu_usage(hosts: Hosts, anchors: Mapping[str, str]) -> Markup:
    """Render the table of a status, with a row for each device."""
    rows = [(name, usage_cells(row)) for name in sorted(hosts) for row in hosts[name].get("gpu_usage") or ()]
    return render("gpu_usage", columns=["host", *USAGE_COLUMNS], rows=rows, anchors=anchors) if rows else Markup()


def render_removals(hosts: Hosts, anchors: Mapping[str, str]) -> Markup:
    """Render the units that would be removed and the holds that would be released, with their hosts."""
    by_line: dict[str, list[str]] = {}
    for name, host in hosts.items():
        for line in removals_of(host):
            by_line.setdefault(line, []).append(name)
    rows = [(*line.split(": ", 1), names) for line, names in sorted(by_line.items())]
    return render("removals", rows=rows, anchors=anchors) if rows else Markup()


def render_waits(hosts: Hosts, anchors: Mapping[str, str]) -> Markup:
    """Render each distinct wait or failure once, grouped by the action that it needs."""
    groups: dict[str, dict[tuple[str, str], list[str]]] = {}
    for name, host in hosts.items():
        messages = host_messages(host)
        has_own_message = host["message"] != host.get("rollout", {}).get("message")
        if not host["units"] and host["state"] not in ("converged", UNMANAGED) and has_own_message:
            messages.insert(0, (host["state"], "", host["message"]))
        for category, unit, message in messages:
            groups.setdefault(category, {}).setdefault((unit, mask_host_name(name, message)), []).append(name)
    categories = dict.fromkeys([*HOST_TITLES, *CATEGORY_TITLES, *sorted(groups)])
    return render(
        "waits", groups=[_wait_group(each, groups[each]) for each in categories if each in groups], anchors=anchors
    )


def _wait_group(category: str, hosts_by_line: Mapping[tuple[str, str], list[str]]) -> dict[str, Any]:
    lines = sorted(hosts_by_line.items(), key=lambda item: -len(item[1]))
    return {
        "title": HOST_TITLES.get(category) or CATEGORY_TITLES.get(category, category),
        "query": f"why={category}" if category in CATEGORY_TITLES else f"state={category}",
        "size": len({name for names in hosts_by_line.values() for name in names}),
        "rows": [(unit, unmask_host_name(names, message), names) for (unit, message), names in lines],
    }
