# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Verify a changed host against the symptoms that it had before."""

from __future__ import annotations

from collections.abc import Callable

from ...module_utils.formats.option_names import rename_options
from ..sentences import sentences
from .facts import Facts
from .operations import Link, Operations, Result, problem_of, stop_if
from .options import VERIFY_VARIABLES, Options
from .probes import poll_facts

VALIDATOR_SECONDS = 15  # the GPU Operator's validator computes for a moment after each boot, even on a drained host


def verify_gpus(ops: Operations, options: Options, has_node: bool, is_drained: bool) -> None:
    """Test all GPUs of a drained host, or the idle ones of a host in service, and run the user's tasks."""
    given = dict(options.verify)
    if not is_drained:
        given.update(dcgm_level=0, fail_on="never" if given.get("fail_on") == "never" else "failed")

    def attempt(link: Link) -> tuple[Result, str]:
        result = link.module("gpu_verify", given)
        return result, result["summary"] if result.get("state") == "untested" else ""

    if options.verify_gpus:
        ops.say("Testing the GPUs")
        result = ops.until(attempt, VALIDATOR_SECONDS if is_drained and has_node else 0)
        for check in result.get("checks", ()):
            if check["status"] == "warning":
                ops.say(f"Warning from the check {check['check']}: {check['message']}")
        stop_if(problem_of(rename_options(result, VERIFY_VARIABLES)))
    ops.user_tasks("verification", options.verify_tasks)


def await_devices(
    ops: Operations, options: Options, before: Facts, is_strict_on: Callable[[str], bool] = lambda _name: False
) -> dict[str, list[str]]:
    """Return the host's `condition`. Raises Stop for a new health finding, or if a scheduler cannot use its GPUs."""
    known = {name for name in known_symptoms(before) if not is_strict_on(name)}

    def new_symptoms(facts: Facts) -> list[str]:
        if not facts.is_probed:
            return [facts.probe_error]
        return [text for name, text in symptoms(facts).items() if name not in known]

    def awaited(facts: Facts) -> str:
        texts = new_symptoms(facts)
        if any(finding.message in texts for finding in facts.findings or ()):  # no wait cures a finding
            return ""
        return sentences(*texts)

    facts = poll_facts(ops, awaited, options.ready_timeout, health=True)
    stop_if(sentences(*new_symptoms(facts)), prefix="The GPUs are not usable: ")
    return condition(facts)


def known_symptoms(facts: Facts) -> list[str]:
    """Return the names of the symptoms that the host had before the work began, which may be in an earlier run."""
    if facts.unverified:
        return list(facts.unverified["known"])
    return list(symptoms(facts))


def symptoms(facts: Facts) -> dict[str, str]:
    """Return what is wrong with a host that was probed with `health`, by a name that lasts from probe to probe."""
    sources = {"findings": facts.findings, "unusable": facts.unusable, "gpus": facts.gpus}
    unread = {name: facts.error(name) for name, value in sources.items() if value is None}
    return {
        **{f"unreadable {name}": f"The GPUs cannot be checked: {error}" for name, error in unread.items()},
        **{f"{finding.pci} {finding.code}": finding.message for finding in facts.findings or ()},
        **(facts.unusable or {}),
    }


def failed_since(facts: Facts, before: Result) -> str:
    """Return what has gone wrong with a host since `before`, the result of `condition` at its return to service."""
    if error := facts.probe_error:
        return error
    now = condition(facts)
    return sentences(
        *(text for name, text in symptoms(facts).items() if name not in before["known"]),
        *(f"{name} is no longer ready" for name in before["ready"] if name not in now["ready"]),
    )


def condition(facts: Facts) -> dict[str, list[str]]:
    """Return the names of a host's symptoms, and of its parts that are ready."""
    nodes = (("Node", facts.node), ("Slurm node", facts.slurm_node))
    gpus = [f"GPU {gpu.pci}" for gpu in facts.gpus or () if gpu.index is not None]
    return {
        "known": list(symptoms(facts)),
        "ready": [*(f"{kind} {node.name}" for kind, node in nodes if node and node.ready), *gpus],
    }
