# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Compare a host with what it could do before its work, or at its return to service."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Any

from ....module_utils.system.maintenance.abilities import HOLDS, Loss, find_losses, to_abilities
from ....module_utils.system.maintenance.unverified import Baseline, Unverified
from ...sentences import sentences
from ..model.blocker import Reason
from ..model.facts import Facts
from ..model.options import Options
from ..model.results import Result


def baseline_of(facts: Facts) -> Baseline | None:
    return facts.stored.unverified.get("baseline") if facts.stored.unverified else None


def subjects_of(facts: Facts) -> list[str]:
    """Return the units and GPUs for which the unverified work began."""
    return facts.stored.unverified["subjects"] if facts.stored.unverified else []


def symptoms(facts: Facts) -> dict[str, str]:
    """Return what is wrong with a host that was probed with `health`, by a name that lasts from probe to probe."""
    sources = {"findings": facts.nvidia.findings, "unusable": facts.nvidia.unusable, "gpus": facts.nvidia.gpus}
    unread = {name: facts.error(name) for name, value in sources.items() if value is None}
    return {
        **{f"unreadable {name}": f"The GPUs cannot be checked: {error}" for name, error in unread.items()},
        **{f"{finding.pci} {finding.code}": finding.message for finding in facts.nvidia.findings or ()},
        **(facts.nvidia.unusable or {}),
    }


def known_symptoms(facts: Facts, record: Unverified | None) -> list[str]:
    """Return the names of the symptoms that the host had before the work began, which may be in an earlier run."""
    if record:
        return list(record["known"])
    if facts.nvidia.driver.has_mismatch:  # no device works until that is repaired
        return [name for name in symptoms(facts) if not name.startswith("GPU-")]
    return list(symptoms(facts))


def find_regressions(
    facts: Facts, known: Collection[str], baseline: Baseline | None, units: Collection[str]
) -> list[Loss]:
    """Return the host's new symptoms, and what it has lost. A loss without a kind cannot be accepted."""
    losses = []
    for name, text in symptoms(facts).items():
        if name not in known:
            losses.append(Loss(HOLDS if name in (facts.nvidia.unusable or ()) else "", text))
    if baseline:
        losses += find_losses(to_abilities(baseline["abilities"]), facts.nvidia.abilities, units)
    return losses


def describe_regressions(losses: list[Loss], facts: Facts, options: Options) -> Reason:
    """Describe the losses that the operator has not accepted, if there are any."""
    refused = [loss for loss in losses if loss.kind not in options.verification.ignore_lost]
    causes = [loss.message for loss in refused]
    fixes = [loss.fix for loss in refused]
    if refused and all(loss.kind for loss in refused):
        causes += facts.nvidia.abilities.errors
        fixes.append(f"To go on without it, {advise_accepting(options, (loss.kind for loss in refused))}.")
    return Reason(sentences(*causes), sentences(*dict.fromkeys(fixes)))


def advise_accepting(options: Options, kinds: Iterable[str]) -> str:
    """Return the inventory's line that accepts these kinds of loss too."""
    accepted = sorted({*options.verification.ignore_lost, *kinds})
    return f"set {options.variable('ignore_lost')}: [{', '.join(accepted)}] for this host"


def read_condition(facts: Facts) -> dict[str, Any]:
    """Return the names of a host's symptoms and of its parts that are ready, and the baseline for its soak."""
    nodes = (("Node", facts.node), ("Slurm node", facts.slurm_node))
    gpus = [f"GPU {gpu.pci}" for gpu in facts.nvidia.gpus or () if gpu.index is not None]
    earlier = baseline_of(facts) or Baseline(abilities={}, failed=[])
    abilities = facts.nvidia.abilities._replace(slowdowns={})  # one probe under load cannot tell whether one lasts
    return {
        "known": list(symptoms(facts)),
        "ready": [*(f"{kind} {node.name}" for kind, node in nodes if node and node.ready), *gpus],
        "baseline": {**earlier, "abilities": abilities.record()},
    }


def failed_since(facts: Facts, before: Result, options: Options) -> Reason:
    """Return what has gone wrong with a host since its return to service in the condition `before`, if anything."""
    if error := facts.probe_error:
        return Reason(error)
    ready = read_condition(facts)["ready"]
    losses = find_regressions(facts, before["known"], before.get("baseline"), ())
    losses += [Loss("", f"{name} is no longer ready") for name in before["ready"] if name not in ready]
    return describe_regressions(losses, facts, options)
