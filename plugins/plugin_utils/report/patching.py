# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Summarize the patch state of each pool: its newest request, who has it, and what the other hosts wait for."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Any

from ...module_utils.operations.diagnostics.text import abbreviate, has_patch_state, is_overdue
from ...module_utils.system.maintenance.patch_waits import CANARY_FAILED, IN_PROGRESS, KEPT_DRAIN, TAKEN_OUT, UNFINISHED
from ...module_utils.system.maintenance.updates import missing

Host = Mapping[str, Any]
Hosts = Mapping[str, Host]

MONTH = re.compile(r"[0-9]{4}-(?:0[1-9]|1[0-2])")
UNREACHABLE = "Unreachable"
UNKNOWN = "Unknown"
POOL_STOPPED = "PoolStopped"
QUEUED = "Turn"
EARLIER_CUTOFF = "EarlierCutoff"
LOST = "LostInMaintenance"
# Causes come before their effects. A host's own blocker has rank 0.
RANKS = {
    LOST: -3,
    UNFINISHED: -2,
    UNREACHABLE: -1,
    KEPT_DRAIN: 1,
    IN_PROGRESS: 2,
    UNKNOWN: 3,
    POOL_STOPPED: 4,
    QUEUED: 5,
    EARLIER_CUTOFF: 6,
}


def patching_by_pool(hosts: Hosts) -> list[dict[str, Any]]:
    """Return the document's `patching`: an entry for each pool in which a host has a patch state."""
    pools: dict[str | None, dict[str, Host]] = {}
    for name, host in hosts.items():
        pools.setdefault(host["pool"], {})[name] = host
    return [
        {"pool": pool, **_summarize(pools[pool])}
        for pool in sorted(pools, key=lambda pool: (pool is None, pool))
        if any(map(has_patch_state, pools[pool].values()))
    ]


def _summarize(hosts: Hosts) -> dict[str, Any]:
    patches = {name: host["patch"] for name, host in hosts.items() if host["patch"]}
    cutoff = max(patch["cutoff"] or 0 for patch in patches.values())
    request = None if cutoff else _newest_request(list(patches.values()))
    finished = {name for name, patch in patches.items() if _has_finished(patch, request, cutoff)}
    rebooted = {name for name in finished if request in (patches[name]["reboots"] or ())}
    patched = {name for name in finished - rebooted if not missing(patches[name]["left_out"] or ())}
    return {
        "request": request,
        "cutoff": cutoff or None,
        "hosts": len(hosts),
        "finished": len(finished),
        "patched": len(patched),
        "only_rebooted": len(rebooted),
        "overdue": [name for name, host in hosts.items() if is_overdue(host)],
        "waits": _group_waits(hosts, finished, request, cutoff),
    }


def _group_waits(hosts: Hosts, finished: set[str], request: str | None, cutoff: int) -> list[dict[str, Any]]:
    """Return the hosts that still wait, by reason."""
    has_live_run = any(host["patch"] and host["patch"]["leased"] for host in hosts.values())
    own_waits = {name: _own_wait(host, request, has_live_run=has_live_run) for name, host in hosts.items()}
    pool_wait = _pool_wait({name: wait[0] for name, wait in own_waits.items() if wait})
    waits: dict[str, dict[str, str]] = {}
    for name, host in hosts.items():
        lacks_updates = not request and host["patch"] and missing(host["patch"]["left_out"] or ())
        if name in finished or (lacks_updates and not own_waits[name]):
            continue
        code, message = own_waits[name] or pool_wait
        if code == QUEUED and _has_met_own_cutoff(host["patch"]):
            code = EARLIER_CUTOFF
            message = "Either the runs since that date have missed it, or its own settings do not make it due."
        if request or cutoff or code != QUEUED:
            waits.setdefault(code, {})[name] = message
    codes = sorted(waits, key=lambda code: (RANKS.get(code, 0), code))
    return [{"code": code, "hosts": waits[code]} for code in codes]


def _has_met_own_cutoff(patch: Mapping[str, Any]) -> bool:
    return bool(patch["cutoff"]) and _has_finished(patch, None, patch["cutoff"])


def _has_finished(patch: Mapping[str, Any], request: str | None, cutoff: int) -> bool:
    """Return whether a host has finished the request, or else was patched since the cutoff."""
    if request:
        return request in patch["finished"]
    wait = patch["wait"]
    may_await_other_work = cutoff and wait and wait["code"] == KEPT_DRAIN  # such as a rollout
    if wait and wait["request"] is None and not may_await_other_work:
        return False
    return (patch["patched_at"] or 0) >= max(cutoff, 1)


def _newest_request(patches: Sequence[Mapping[str, Any]]) -> str | None:
    """Return the newest of the hosts' last and pending requests.

    Dates alone cannot decide: release 1.3.0 stored none, and a slow host may finish an old request after a new one.
    """
    pending = {request for patch in patches for request in patch["pending"]}
    is_replaced = max(it["patched_at"] or 0 for it in patches) > max(it["finished_at"] or 0 for it in patches)
    if is_replaced and not pending and all(patch["last_update"] for patch in patches):  # by the playbook patch
        return None
    superseded = {request for patch in patches for request in patch["finished"][:-1]}
    dates: dict[str, list[int]] = {}
    for patch in patches:
        if patch["last_request"]:
            dates.setdefault(patch["last_request"], []).append(patch["finished_at"] or 0)
    candidates = pending.union(dates)
    older_months = sorted(filter(MONTH.fullmatch, candidates))[:-1]

    def recency(request: str) -> tuple[bool, bool, int, str]:
        first_finished = min(dates.get(request, [0]))
        return request not in superseded, request in pending, first_finished, request

    return max(candidates.difference(older_months), key=recency, default=None)


def _own_wait(host: Host, request: str | None, *, has_live_run: bool) -> tuple[str, str] | None:
    """Return the code and message of a reason that lies with the host itself."""
    if "pool_note" in host and host["pool_note"]["in_maintenance"]:
        if has_live_run:
            return IN_PROGRESS, "It does not answer, and a run is working on its pool."
        return LOST, "It went down during its maintenance, and has not returned."
    if host["state"] == "unreachable":
        return UNREACHABLE, ""
    if host["patch"] is None:
        errors = [line.removeprefix("patch: ") for line in host["unreadable"] if line.startswith("patch: ")]
        return UNKNOWN, " ".join(errors) or "The host did not report its patch state."
    wait = host["patch"]["wait"]
    if wait and wait["request"] in (None, request):
        return wait["code"], wait["message"]
    return None


def _pool_wait(codes: Mapping[str, str]) -> tuple[str, str]:
    """Return the wait of a host without a reason of its own, from the codes of those that have one."""
    if failed := [name for name, code in codes.items() if code in (UNFINISHED, LOST)]:
        return POOL_STOPPED, f"The maintenance of {abbreviate(failed)} must be finished first."
    if refused := [name for name, code in codes.items() if code == CANARY_FAILED]:
        return POOL_STOPPED, f"The same failed canary as for {abbreviate(refused)}."
    if out := [name for name, code in codes.items() if code in (UNREACHABLE, TAKEN_OUT, KEPT_DRAIN)]:
        return QUEUED, f"It may have to wait for these hosts to return to service: {abbreviate(out)}."
    return QUEUED, ""
