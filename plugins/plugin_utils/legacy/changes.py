# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A rollout's plan and report from a playbook's variables, for the superseded filters."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any

from ..sentences import sentences
from .assessment import assess, host_status
from .budget import parse_limit
from .messages import count_hosts, describe_groups, describe_kept, describe_waves, first_names
from .options import Options
from .replay import outcomes, rollout_result, wave_turns
from .waves import CHANGE, NO_ANSWER, HostState, plan_waves, pool_label

BUDGET = "bcd_rollout_max_unavailable"


def assessment_facts(probe: Any, plan: Any, options: Options) -> dict[str, Any]:
    """Return the assessment of a host as the filter rollout_assess documents it."""
    found = assess(probe, plan, options)
    keys = ("problem", "reason", "outcome", "disturbs", "checks_source", "may_release", "only", "summary", "kept")
    state = {name: value for name, value in found.state._asdict().items() if name != "max_unavailable"}
    return {"state": state, **{key: getattr(found, key) for key in keys}}


def plan_rollout(
    targets: list[str], variables: Mapping[str, Any], probes: Mapping[str, Any], lost: Collection[str] = ()
) -> dict[str, Any]:
    """Return the plan of waves.py with `problems`, `dry` and `lines`. Raises ValueError for an invalid budget.

    `probes` are the results of the pools' other hosts, and `lost` the targets that an earlier play lost.
    """
    states = []
    assessed = {}
    problems = {}
    options_by_pool: dict[str, Options] = {}
    is_dry = False
    for host in targets:
        own = variables[host]
        options = Options() if host in lost else Options(**own["bcd_rollout_options"])
        state = host_status(host, None, own, True, options)
        is_dry = is_dry or options.dry_run
        if host not in lost:
            assessed[host] = assessment = own["bcd_assessment"]
            place = {name: getattr(state, name) for name in ("host", "pool", "site", "max_unavailable")}
            state = HostState(**{**assessment["state"], **place})
            if problem := assessment["problem"] or _rollback_problem(own.get("bcd_way_back")):
                problems[host] = sentences(problem)
        options_by_pool.setdefault(state.pool, options)
        states.append(state)
    for host, probe in probes.items():
        own = variables[host]
        options = options_by_pool[str(own.get("bcd_pool") or "")]
        limit = parse_limit(own.get(BUDGET, options.max_unavailable), f"{BUDGET} of {host}")
        states.append(host_status(host, probe, own, False, options)._replace(max_unavailable=limit))
    plan = plan_waves(states, CHANGE)
    return {
        **plan,
        "problems": describe_groups("Precheck failed", problems),
        "dry": is_dry,
        "lines": _describe_plan(plan, assessed),
    }


def _rollback_problem(result: Mapping[str, Any] | None) -> str:
    """Return why the registered check of a host's rollback failed, or ""."""
    if not result or result.get("skipped") or "rollout" in result:
        return ""
    return str(result.get("msg") or NO_ANSWER)


def _describe_plan(plan: Mapping[str, Any], assessed: Mapping[str, Any]) -> list[str]:
    due = {host: assessed[host] for host, turn in plan["turns"].items() if turn == CHANGE}
    lines = [
        *describe_groups("Drain and change", {host: one["summary"] for host, one in due.items() if one["disturbs"]}),
        *describe_groups(
            "Change in service", {host: one["summary"] for host, one in due.items() if not one["disturbs"]}
        ),
        *describe_groups("Kept", {host: describe_kept(one["kept"]) for host, one in assessed.items() if one["kept"]}),
        *describe_waves(plan),
    ]
    return lines or [f"No change is needed on {count_hosts(plan['looked'])}."]


def describe_progress(plan: Mapping[str, Any], variables: Mapping[str, Any], batch: Collection[str]) -> str:
    """Describe the wave that has these hosts, and the results before it."""
    index = next(index for index, wave in enumerate(plan["waves"]) if set(batch) & set(wave))
    earlier = plan["waves"][:index]
    by_host = outcomes([host for wave in earlier for host in wave], variables)
    result = rollout_result({**plan, "waves": earlier}, by_host)
    active = [host for host, turn in wave_turns(plan, by_host, index).items() if turn.turn]
    return (
        f"Wave {index + 1} of {len(plan['waves'])}: {first_names(active) or 'no hosts'}. So far {len(result.rebooted)} "
        f"of {list(plan['turns'].values()).count(CHANGE)} changed, {len(result.failed)} failed, "
        f"{len(result.left_out)} skipped."
    )


def describe_rollout(plan: Mapping[str, Any], variables: Mapping[str, Any], planned: bool) -> dict[str, Any]:
    """Return the run's `stats` for later jobs, `lines` for the user, and the `failed` hosts with their messages."""
    queue = [] if planned else plan["queue"]
    result = rollout_result({**plan, "waves": []} if planned else plan, outcomes(queue, variables))
    rolled_back = [host for host in queue if (variables[host].get("bcd_reboot_outcome") or {}).get("rolled_back")]
    lists = {"Changed and verified": result.rebooted, "Rolled back": rolled_back}
    lines = [f"{label} ({len(hosts)}): {first_names(hosts)}" for label, hosts in lists.items() if hosts]
    stopped = {host: f"This stopped {pool_label(pool)}." for pool, host in result.ended.items()}
    return {
        "stats": {
            "changed": result.rebooted,
            "rolled_back": rolled_back,
            "left_out": result.left_out,
            "failed": result.failed,
            "waves": plan["waves"],
        },
        "lines": (lines or ["No host was changed."]) + describe_groups("Skipped", result.left_out),
        "failed": {host: sentences(f"{host}: {why}", stopped.get(host, "")) for host, why in result.failed.items()},
    }
