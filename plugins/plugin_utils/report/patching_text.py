# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Put the patch state of a fleet document into words, for the terminal and the page."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from ...module_utils.operations.diagnostics.text import (
    abbreviate,
    format_date,
    is_overdue,
    left_out_facts,
    name_last_request,
    table,
    wrapped,
)
from ...module_utils.system.maintenance.patch_waits import CANARY_FAILED, IN_PROGRESS, KEPT_DRAIN, TAKEN_OUT, UNFINISHED
from .messages import mask_host_name, unmask_host_name
from .patching import EARLIER_CUTOFF, LOST, POOL_STOPPED, QUEUED, UNKNOWN, UNREACHABLE

HOST_COLUMNS = ("host", "last patch", "last request", "kernel", "driver", "next patch")
NEWER_UPDATES = "To see newer updates, run the patch playbook with --check."
# Any other code is shown as the reboot playbook prints it.
TITLES = {
    CANARY_FAILED: "stopped by a failed canary",
    UNFINISHED: "patch unfinished",
    LOST: "lost in maintenance",
    UNREACHABLE: "unreachable",
    KEPT_DRAIN: "draining",
    TAKEN_OUT: "taken out by others",
    IN_PROGRESS: "in progress",
    UNKNOWN: "unknown",
    POOL_STOPPED: "pool stopped",
    QUEUED: "queued",
    EARLIER_CUTOFF: "outside this round",
}


class HostGroup(NamedTuple):
    """The hosts of a pool with the same kind of wait or omission. `lines` has each distinct message with its hosts."""

    title: str
    size: int
    lines: list[tuple[str, list[str]]]


def host_groups(document: Mapping[str, Any], pool: Mapping[str, Any]) -> list[HostGroup]:
    """Return the waits of an entry of `patching`, and the updates that its hosts lack."""
    return [*_wait_groups(pool), *_left_out_groups(document, pool)]


def _left_out_groups(document: Mapping[str, Any], pool: Mapping[str, Any]) -> Iterator[HostGroup]:
    by_title: dict[str, dict[str, list[str]]] = {}
    for name, host in document["hosts"].items():
        if host["pool"] == pool["pool"]:
            patch = host["patch"] or {}
            others = [("unfinished request", it) for it in patch.get("pending", ()) if it != pool["request"]]
            for title, message in (*others, *left_out_facts(patch)):
                by_title.setdefault(title, {}).setdefault(message, []).append(name)
    for title, by_message in by_title.items():
        hosts = {name for names in by_message.values() for name in names}
        yield HostGroup(title, len(hosts), list(by_message.items()))


def _wait_groups(pool: Mapping[str, Any]) -> Iterator[HostGroup]:
    for wait in pool["waits"]:
        by_message: dict[str, list[str]] = {}
        for name, message in wait["hosts"].items():
            by_message.setdefault(mask_host_name(name, message), []).append(name)
        lines = [(unmask_host_name(names, message), names) for message, names in by_message.items()]
        yield HostGroup(TITLES.get(wait["code"], wait["code"]), len(wait["hosts"]), lines)


def host_rows(document: Mapping[str, Any], pool: Mapping[str, Any]) -> list[tuple[str, ...]]:
    """Return the HOST_COLUMNS of each host in an entry of `patching`."""
    return [
        (name, *_last_patch(host["patch"]), host["kernel"] or "-", host["driver"] or "-", _next_patch(host))
        for name, host in document["hosts"].items()
        if host["pool"] == pool["pool"]
    ]


def _last_patch(patch: Mapping[str, Any] | None) -> tuple[str, str]:
    if patch is None:
        return "unknown", "-"
    is_undated = patch["last_request"] and not patch["finished_at"]  # as release 1.3.0 left it
    date = format_date(patch["patched_at"]) or ("unknown" if is_undated else "none")
    return date, name_last_request(patch) or "-"


def _next_patch(host: Mapping[str, Any]) -> str:
    date = format_date((host["patch"] or host.get("pool_note") or {}).get("overdue_at"))
    if not date:
        return "-"
    return f"overdue since {date}" if is_overdue(host) else f"due by {date}"


def patching_lines(document: Mapping[str, Any]) -> list[str]:
    """Return the terminal's lines on each pool's patch state."""
    lines = []
    for pool in document.get("patching", ()):
        lines += wrapped("", _headline(document, pool))
        lines += table([HOST_COLUMNS, *host_rows(document, pool)])
        for group in host_groups(document, pool):
            lines += wrapped("  ", f"{group.title} ({group.size}):")
            for message, names in group.lines:
                lines += wrapped("    ", f"{abbreviate(names)}: {message}" if message else abbreviate(names))
    return [*lines, NEWER_UPDATES] if lines else []


def _headline(document: Mapping[str, Any], pool: Mapping[str, Any]) -> str:
    name = f"pool {pool['pool']}" if pool["pool"] else "the default pool"
    overdue = f", {len(pool['overdue'])} overdue" if pool["overdue"] else ""
    return f"Patches in {name}: {describe_progress(document, pool)}{overdue}"


def count_patched(pool: Mapping[str, Any]) -> int:
    """Return how many hosts the newest request has patched. A report of release 1.4.0 has only `finished`."""
    return int(pool.get("patched", pool["finished"]))


def describe_progress(document: Mapping[str, Any], pool: Mapping[str, Any]) -> str:
    """Say how far the newest request of an entry of `patching` has come."""
    if not pool["request"]:
        date = format_date(pool.get("cutoff") or _oldest_patch(document, pool))
        as_of = f" as of {date}" if date else ""
        return f"{count_patched(pool):,} of {pool['hosts']:,} hosts are patched{as_of}"
    if 0 < pool.get("only_rebooted", 0) == pool["finished"]:
        return f"{pool['request']} installed no updates, and rebooted {pool['finished']:,} of {pool['hosts']:,} hosts"
    return f"{count_patched(pool):,} of {pool['hosts']:,} hosts have {pool['request']}"


def _oldest_patch(document: Mapping[str, Any], pool: Mapping[str, Any]) -> int:
    """Return the time as of which all the pool's patched hosts had every update, or 0."""
    patches = [host["patch"] for host in document["hosts"].values() if host["pool"] == pool["pool"] and host["patch"]]
    return min((patch["patched_at"] for patch in patches if patch["patched_at"]), default=0)
