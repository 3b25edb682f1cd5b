# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The summary of a run, and the messages with which its last play fails hosts."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from ....module_utils.system.maintenance.state import PATCH, REBOOTING
from ...sentences import sentences
from ..model.blocker import POOL_BLOCKED, POOL_STOPPED, Blocker
from ..model.names import first_names
from ..model.outcome import WORK, Outcome
from ..pool.waves import WORK_NOUNS
from ..stages.losses import NOT_BACK
from .lines import ALL_IS_WELL, Paragraph, describe_groups
from .run_summary import RunSummary

PAST_TENSE = {"rollout": "changed", "patch": "rebooted", "reboot": "rebooted", "reset": "reset"}


def summarize(summary: RunSummary) -> list[Paragraph]:
    """Return the hosts, grouped by how the run has ended for them."""
    outcomes = summary.outcomes
    reloaded = {host: _name_containers(outcome.reloaded) for host, outcome in outcomes.items() if outcome.reloaded}
    started_over = {host: sentences(", ".join(it.started_over)) for host, it in outcomes.items() if it.started_over}
    kept_out = dict.fromkeys(summary.kept_out, "Someone else or a health check keeps it out.")
    drained = {host: outcome.foreign_drain for host, outcome in outcomes.items() if outcome.foreign_drain}
    gpu_failures = {host: outcome.gpu_failures for host, outcome in outcomes.items() if outcome.gpu_failures}
    paragraphs = [
        *_describe_changes(summary),
        *_describe_notes(summary),
        *describe_groups("Reloaded", reloaded),
        *describe_groups("Started over", started_over),
        *describe_groups(NOT_BACK, {host: outcome.not_back for host, outcome in outcomes.items() if outcome.not_back}),
        *describe_groups("GPU test still fails", gpu_failures),
        *describe_groups("Failed outside this run", {host: it.text for host, it in summary.failed_outside.items()}),
        *describe_groups("Failed", _texts(summary, summary.failed)),
        *describe_groups("Waiting", _texts(summary, summary.waiting)),
        *describe_groups("Skipped", _texts(summary, summary.skipped)),
        *describe_groups("Out of service", kept_out),
        *describe_groups("Still drained", drained),
        *describe_groups("Unfinished", _unfinished(summary)),
        *describe_groups("Overdue", summary.overdue),
    ]
    if paragraphs or WORK in summary.plan.operations.values():
        return paragraphs
    return [Paragraph(f"No host needs a {WORK_NOUNS[summary.plan.playbook]}.")]


def _describe_notes(summary: RunSummary) -> Iterator[Paragraph]:
    for label, texts in summary.notes.items():
        hidden = summary.failed if label in ALL_IS_WELL else ()
        yield from describe_groups(label, {host: text for host, text in texts.items() if host not in hidden})


def _name_containers(names: Sequence[str]) -> str:
    return sentences(", ".join(f"container {name}" for name in names))


def _describe_changes(summary: RunSummary) -> list[Paragraph]:
    verb = PAST_TENSE[summary.plan.playbook]
    done = summary.changed if summary.plan.playbook in REBOOTING else summary.verified
    patched = [host for host in done if summary.plan.playbook == PATCH and summary.outcomes[host].is_patched]
    faulty = {host for host in summary.verified if summary.outcomes[host].gpu_failures}
    groups = {}
    for work, hosts in {"Patched": patched, verb.capitalize(): [host for host in done if host not in patched]}.items():
        groups[f"{work} and verified"] = [host for host in hosts if host not in faulty]
        groups[f"{work}, but not verified"] = [host for host in hosts if host in faulty]
    named = {*done, *faulty}
    groups["Verified without another reboot"] = [host for host in summary.verified if host not in named]
    groups["Rolled back"] = summary.rolled_back
    return [Paragraph(f"{label} ({len(hosts)}): {first_names(hosts)}") for label, hosts in groups.items() if hosts]


def _texts(summary: RunSummary, hosts: Mapping[str, Blocker]) -> dict[str, str]:
    return {host: _describe(summary, host, blocker) for host, blocker in hosts.items()}


def _describe(summary: RunSummary, host: str, blocker: Blocker) -> str:
    """Return a host's blocker, with the state in which the run leaves it."""
    outcome = summary.outcomes.get(host, Outcome())
    if culprits := _culprits(summary, host, blocker):  # whose own paragraph has the cause
        blocker = Blocker(blocker.code, blocker.effect, f"{first_names(culprits)} stopped the pool.")
    blocker = blocker.with_outage(outcome.remains)
    if outcome.keeps_drain and summary.pools[summary.plan.pool_of[host]].has_stopped:
        blocker = blocker.with_outage("While the pool is stopped, the next run returns it to service.")
    return blocker.text


def _culprits(summary: RunSummary, host: str, blocker: Blocker) -> list[str]:
    """Return the failed hosts for which this one is left out."""
    culprits = list(blocker.canaries)
    if blocker.code in (POOL_STOPPED, POOL_BLOCKED):
        culprits = [summary.culprit_of(summary.plan.pool_of[host])]
    return [
        other for other in culprits if other != host and (other in summary.failed or other in summary.failed_outside)
    ]


def _unfinished(summary: RunSummary) -> dict[str, str]:
    """Return what the hosts need that have neither failed nor been skipped."""
    named = summary.failed.keys() | summary.left_out.keys()
    texts = {host: run.reason for host, run in summary.next_runs.items() if run.reason and host not in named}
    return texts | {host: summary.left_out[host].text for host in summary.partial if host in summary.left_out}


def host_errors(summary: RunSummary, *, is_brief: bool = False) -> dict[str, str]:
    """Return the message of each host that fails the run. A brief one leaves all but the cause to the summary."""

    def describe(blocker: Blocker) -> str:
        return blocker.headline if is_brief else blocker.message

    errors = {host: f"{host}: {describe(blocker)}" for host, blocker in summary.failed.items()}
    if summary.plan.is_dry:
        return errors
    for host, blocker in summary.skipped.items():
        if why := _why_skip_fails(summary, host, blocker):
            errors[host] = sentences(f"{host} was skipped: {describe(blocker)}", why)
    for host, why in summary.overdue.items():
        wait = describe(summary.left_out[host]) if host in summary.left_out else ""
        errors.setdefault(host, sentences(f"{host} is overdue: {why}", wait))
    return errors


def _why_skip_fails(summary: RunSummary, host: str, blocker: Blocker) -> str:
    """Return the end of a skipped host's error, or "" if it passes. A host that has stopped its pool fails for all."""
    policy = summary.plan_summary.skip_policies[host]
    if policy.why_any_fails:
        return policy.why_any_fails
    has_failed_culprit = any(culprit in summary.failed for culprit in _culprits(summary, host, blocker))
    return policy.override if host in summary.left_undone and not has_failed_culprit else ""
