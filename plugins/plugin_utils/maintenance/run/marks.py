# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Mark the hosts that a rollout will change, so that converge and the agent hold the change back, and unmark them."""

from __future__ import annotations

from collections.abc import Sequence

from ....module_utils.engine.unit_names import MIG_LAYOUT
from ....module_utils.system.maintenance import rollout_record as phases
from ...roles.maintenance_settings import BY_OPTION
from ..decide.decision import Decision
from ..decide.work.plans import judge_pass
from ..model.blocker import HOST_BROKEN, Blocker, Effect
from ..model.facts import Facts, RolloutRecord
from ..model.options import CARRIED, Options
from ..model.results import Result, problem_of
from ..model.work import Change
from ..pool.admission import Pool
from ..remote.host import RemoteHost
from ..report.run_summary import RunSummary
from ..stages.change import describe_change
from .entry import Entry, Mark, PoolMarks
from .ledger import Ledger


def plan_mark(facts: Facts, options: Options, decision: Decision) -> Mark:
    """Return the mark of one of the rollout's hosts."""
    section = options.section
    change = decision.work.change
    units: Sequence[str] = ()
    if decision.is_due:
        units = section.units if decision.code == HOST_BROKEN else change.changing
    lasting = _lasting_units(change, units)
    superseded = _superseded_units(change, facts.stored.rollout)
    has_other_work = any(unit["steps"] or unit["pending"] or unit["removal"] for unit in change.plan.get("units", ()))
    if section.spec is not None and has_other_work:
        # A host accepts a signed spec only as a whole, which would let the agent begin its other changes.
        units = [*superseded, *units]
        lasting += superseded
        superseded = []
    return Mark(
        units={unit: section.settings.get(unit) for unit in units},
        description=describe_change(change, facts),
        variables=_lasting_settings(options),
        lasting=lasting,
        superseded=superseded,
        omitted=[unit for unit in change.plan.get("superseded", ()) if unit not in section.units],
    )


def _lasting_units(change: Change, units: Sequence[str]) -> list[str]:
    """Return the units that stay marked on a skipped host, because converge would disturb it with them."""
    if not change.takes_gpus:
        return []
    # A layout that needs the site's own changes is left to converge, which disturbs no tenant for it.
    waits = [wait for unit in change.units if unit["unit"] == MIG_LAYOUT for wait in unit["pending"]]
    needs_site = any(wait.get("by_site") for wait in waits)
    return [unit for unit in units if not (unit == MIG_LAYOUT and needs_site)]


def _superseded_units(change: Change, record: RolloutRecord) -> list[str]:
    """Return the converged units for which the agent would still apply other settings."""
    if (
        record.has_partial_disruptive_change or record.phase == phases.ROLLED_BACK
    ):  # only its own maintenance ends those
        return []
    reached = [unit for unit in change.units if unit["state"] == "converged" and not (unit["steps"] or unit["removal"])]
    return [unit["unit"] for unit in reached if unit["unit"] in change.plan.get("superseded", ())]


def _lasting_settings(options: Options) -> list[str]:
    """Return NAME=VALUE for the options without which the next run would skip a host, or end its drain or a job."""
    settings = []
    for option in (*CARRIED, "include_drained", "keep_draining"):
        default = BY_OPTION[option].default
        if (value := options.given.get(option, default)) != default:
            text = ",".join(value) if isinstance(value, tuple) else str(value).lower()
            settings.append(f"{options.variable(option)}={text}")
    return settings


def plan_pool_marks(entries: Sequence[Entry]) -> PoolMarks:
    """Return the hosts of a pool to mark. Those outside the run are marked too, although their sections are unknown."""
    inside = [entry.member.host for entry in entries if entry.mark.units]
    unmarked = [entry.member for entry in entries if not entry.earlier.is_marked]
    outside = [member.host for member in unmarked if member.is_probed and not member.is_target]
    return PoolMarks(
        inside,
        outside if inside else [],
        unfinished=[
            entry.member.host for entry in entries if entry.earlier.phase in (phases.DRAINING, *phases.MID_CHANGE)
        ],
        is_whole=all(entry.member.is_probed for entry in entries),
    )


def supersede(ledger: Ledger, host: RemoteHost, entry: Entry) -> None:
    """Disarm the omitted units, and pass the settings that need no step. A failure stops the pool, so marks stay."""
    only = list(entry.mark.superseded)
    problem = problem_of(host.omit_units(entry.mark.omitted)) if entry.mark.omitted else ""
    if only and not problem:
        problem = judge_pass(host.converge(only=only, max_disruption="none"), only).problem
    if problem:
        message = f"Cannot replace the host's earlier settings: {problem}"
        ledger.stop_pool(entry.member, Blocker("RecordFailed", Effect.STOP_POOL, message))


def mark_host(ledger: Ledger, host: RemoteHost, entry: Entry) -> None:
    """Write a host's mark before the first wave. Stop its pool if the host cannot be relied on."""
    member = entry.member
    result = write_mark(ledger, host, entry)
    if "rollout" in result:
        if result["rollout"].get("phase", "") != entry.earlier.phase:
            message = "Another run has changed the host since this one probed it. Run again."
            ledger.stop_pool(member, Blocker("PoolLeased", Effect.STOP_POOL, message))
    elif member.host in ledger.pool(member.pool).operations:
        message = f"Cannot mark the host: {problem_of(result)}"
        ledger.stop_pool(member, Blocker("RecordFailed", Effect.STOP_POOL, message))


def write_mark(ledger: Ledger, host: RemoteHost, entry: Entry) -> Result:
    """Write a host's mark. One without a change in this run takes that of its pool."""
    inside = ledger.marks(entry.member.pool).inside
    if inside and not entry.mark.units:
        entry = ledger.entry(inside[0])
    mark = entry.mark
    source = ledger.read("source", entry.member.host) or {}
    given = {"units": mark.units, "reason": mark.description, "variables": list(mark.variables)}
    return host.record_rollout("planned", run=ledger.plan().lease["run"], source=source, **given)


def hosts_to_unmark(ledger: Ledger, summary: RunSummary) -> list[str]:
    """Return the hosts that have a mark although their pool has no failed or unfinished rollout."""
    plan = summary.plan
    hosts = []
    for name, pool in summary.pools.items():
        marks = ledger.marks(name)
        if plan.is_dry or _is_unfinished(summary, pool, marks):
            continue
        passed = set(pool.passed())
        others = [host for host in plan.in_play if plan.pool_of[host] == name and host not in passed]
        hosts += [host for host in (*others, *marks.outside) if _loses_mark(ledger.entry(host), pool, marks)]
    return hosts


def _is_unfinished(summary: RunSummary, pool: Pool, marks: PoolMarks) -> bool:
    has_failure = any(summary.plan.pool_of[host] == pool.name for host in summary.failed)
    if has_failure or pool.is_displaced or summary.culprit_of(pool.name):
        return True
    begun = set(marks.unfinished).difference(pool.draining())
    return any(host not in pool.ended or summary.outcomes[host].is_unavailable for host in begun)


def _loses_mark(entry: Entry, pool: Pool, marks: PoolMarks) -> bool:
    if entry.keeps_mark or (entry.mark.units and pool.draining()):
        return False
    if entry.earlier.is_marked:  # by an earlier run, whose canary may be the host that no longer answers
        return bool(marks.is_whole or pool.passed() or not entry.mark.units)
    return bool(entry.mark.units) or not entry.member.is_target


def unmark_host(host: RemoteHost, mark: Mark) -> str:
    """Remove a host's mark, except for its lasting units. Return the error, or ""."""
    if not mark.units:  # it has another host's, or an earlier run's
        return problem_of(host.record_rollout("unplanned"))
    return problem_of(host.record_rollout("unplanned", units=dict.fromkeys(mark.lasting)))
