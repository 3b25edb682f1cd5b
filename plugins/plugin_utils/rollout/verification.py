# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Verify that a changed host can do all that it could before, or what the change intends.

The host keeps what it had in its record of unverified work, so a later run compares it with the same baseline.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import Any, cast

from ...module_utils.engine.unit_names import FABRIC_MANAGER, NVIDIA_DRIVER, restorable
from ...module_utils.formats.option_names import rename_options
from ...module_utils.system.abilities import HOLDS, Loss, find_losses, to_abilities
from ...module_utils.system.rollout_record import MID_CHANGE
from ...module_utils.system.unverified import Baseline, Unverified, failed_tests
from ..sentences import sentences
from .facts import Facts, parse_facts
from .operations import Link, Operations, Result, Stop, problem_of, stop_if
from .options import VERIFY_VARIABLES, Options
from .probes import poll_facts, probe, require_lease
from .waves import REFUSED

VALIDATOR_SECONDS = 15  # the GPU Operator's validator computes for a moment after each boot, even on a drained host
FABRIC_NOT_READY = 802  # CUDA's error
AS_BEFORE = "Warning, as before the change: "


def record_baseline(
    ops: Operations, options: Options, first: Facts, units: Collection[str], resets: Collection[str] = ()
) -> Baseline:
    """Have the host record what it can do, unless it has. Call it after the drain, whose losses are intended.

    `first` is the probe from the start of the turn. A failure that an earlier run may have caused is never recorded.
    `units` are the applied ones that the run may have to restore.
    """
    if earlier := _baseline(first):
        return earlier
    has_rebooted = first.unverified and first.unverified["boot_id"] != first.boot_id
    is_untouched = first.rollout.phase not in MID_CHANGE and not has_rebooted
    spared = [*resets, *(finding.pci for finding in first.findings or ())]
    request = {
        "tests_gpus": options.verify_gpus and is_untouched,
        "spared": spared,
        "units": restorable(units) if is_untouched else [],
    }
    result = require_lease(ops.module("_maintenance", lease="hold", baseline=request))
    stop_if(problem_of(result), REFUSED, "Cannot record what the host can do: ")
    if result["unreadable"]:
        ops.say(f"Warning: the verification will not cover all of the host. {sentences(*result['unreadable'])}")
    return cast("Baseline", result["baseline"])


def _baseline(facts: Facts) -> Baseline | None:
    return facts.unverified.get("baseline") if facts.unverified else None


def had_mig_devices(facts: Facts) -> bool:
    """Return whether the host had MIG devices before the work."""
    baseline = _baseline(facts)
    return bool(baseline and to_abilities(baseline["abilities"]).mig)


def _subjects(facts: Facts) -> list[str]:
    return facts.unverified["subjects"] if facts.unverified else []


def verify_gpus(ops: Operations, options: Options, has_node: bool, is_drained: bool) -> None:
    """Test all GPUs of a drained host, or the idle ones of any other. Raises Stop for a new failure."""
    ops.say("Testing the GPUs")
    is_idle = is_drained and options.playbook != "reboot"  # which lets pods, holds and servers return with the boot
    result = _test_gpus(ops, options, _test_options(options, is_idle), awaits_validator=is_idle and has_node)
    for check in result.get("checks", ()):
        if check["status"] == "warning":
            ops.say(f"Warning from the check {check['check']}: {check['message']}")
    problem = problem_of(rename_options(result, VERIFY_VARIABLES))
    if problem and options.playbook == "reboot":
        problem = sentences(problem, "To return the host without this test, set bcd_reboot_verify_gpus=false.")
    stop_if(problem)
    if result.get("state") == "failed" or (is_idle and result.get("state") == "untested"):
        ops.say((AS_BEFORE if "msg" in result else "Warning: ") + result["summary"])


def _test_options(options: Options, is_idle: bool) -> dict[str, Any]:
    """Return the options of gpu_verify. A GPU that may be in use does not fail the host for being untested."""
    given = dict(options.verify)
    if not is_idle:
        given["dcgm_level"] = 0
        if given.get("fail_on") != "never":
            given["fail_on"] = "failed"
    elif options.ignore_processes:  # an ignored program may still have its GPU, or have it again after the boot
        given.setdefault("fail_on", "failed")
    return given


def _test_gpus(ops: Operations, options: Options, given: Result, awaits_validator: bool) -> Result:
    """Repeat gpu_verify while the host may still be starting. The result has not `failed` for an old failure."""
    started = ops.once(lambda link: link.clock())

    def attempt(link: Link) -> tuple[Result, str]:
        result = link.module("gpu_verify", given)
        if result.get("state") == "untested" and awaits_validator and link.clock() < started + VALIDATOR_SECONDS:
            return result, result["summary"]
        if not (problem_of(result) and failed_tests(result)) or given.get("fail_on") == "partial":
            return result, ""
        facts = parse_facts(probe(link, health=True))
        if _failed_before(result, facts, options):
            return {**result, "failed": False}, ""
        is_awaited = _may_be_starting(result, facts, options) and link.clock() < started + options.ready_timeout
        return result, result["summary"] if is_awaited else ""

    return ops.until(attempt, max(VALIDATOR_SECONDS, options.ready_timeout))


def _failed_before(result: Result, facts: Facts, options: Options) -> bool:
    """Return whether every failed test is older than the change, and not what the change is for."""
    baseline, subjects = _baseline(facts), _subjects(facts)
    has_working_gpu = any(device["status"] == "passed" for device in result["devices"])
    if not facts.is_probed or ({NVIDIA_DRIVER, FABRIC_MANAGER}.intersection(subjects) and not has_working_gpu):
        return False
    had_driver = baseline is not None and baseline["abilities"]["gpus"]
    if not (had_driver or facts.driver.library or result["devices"] or options.verify):  # such as a host of guests
        return options.playbook == "reboot" or baseline is not None
    if baseline is None:  # it was changed by hand or by an earlier release
        return False
    return _are_known_failures(failed_tests(result), baseline, facts)


def _are_known_failures(tests: Collection[str], baseline: Baseline, facts: Facts) -> bool:
    """Return whether each test failed before or is that of a sick GPU, and the work was not for its GPU."""
    known, subjects = known_symptoms(facts), _subjects(facts)
    sick = {finding.pci for finding in facts.findings or () if f"{finding.pci} {finding.code}" in known}
    for name in tests:
        gpu = name.partition(" ")[0]
        if gpu in subjects or not (name in baseline["failed"] or gpu in sick):
            return False
    return True


def _may_be_starting(result: Result, facts: Facts, options: Options) -> bool:
    """A host answers before its boot has finished, and Fabric Manager takes up to minutes to train the links."""
    if options.playbook == "reboot":
        return True
    had = to_abilities(baseline["abilities"] if (baseline := _baseline(facts)) else None)
    has_fabric = had.joined or any("fabricmanager" in client for client in had.clients)
    return bool(has_fabric) and any(device["cuda_error"] == FABRIC_NOT_READY for device in result["devices"])


def await_devices(
    ops: Operations,
    options: Options,
    before: Facts,
    is_strict_on: Callable[[str], bool],
    units: Collection[str],
) -> Facts:
    """Wait until the host has all that it had, and return its facts. Raises Stop.

    `units` have changed beside those in the host's record.
    """
    known = {name for name in known_symptoms(before) if not is_strict_on(name)}

    def losses(facts: Facts) -> list[Loss]:
        if error := facts.probe_error or facts.error("unverified"):
            return [Loss("", error)]
        return _compare(facts, known, _baseline(facts), [*_subjects(facts), *units])

    def awaited(facts: Facts) -> str:
        texts = [loss.message for loss in losses(facts) if loss.kind not in options.ignore_lost]
        if any(finding.message in texts for finding in facts.findings or ()):  # no wait cures a finding
            return ""
        return sentences(*texts)

    facts = poll_facts(ops, awaited, options.ready_timeout, health=True)
    if problem := _describe(losses(facts), facts, options):
        raise Stop(f"The GPUs are not usable: {problem}")
    for loss in losses(facts):
        ops.say(f"Warning: {loss.message}")
    if remaining := [text for name, text in symptoms(facts).items() if name in known]:
        ops.say(AS_BEFORE + sentences(*dict.fromkeys(remaining)))
    return facts


def _compare(facts: Facts, known: Collection[str], baseline: Baseline | None, units: Collection[str]) -> list[Loss]:
    """Return the host's new symptoms, and what it has lost. A loss without a kind cannot be accepted."""
    losses = []
    for name, text in symptoms(facts).items():
        if name not in known:
            losses.append(Loss(HOLDS if name in (facts.unusable or ()) else "", text))
    if baseline:
        losses += find_losses(to_abilities(baseline["abilities"]), facts.abilities, units)
    return losses


def _describe(losses: list[Loss], facts: Facts, options: Options) -> str:
    """Describe the losses that the operator has not accepted, or return ""."""
    refused = [loss for loss in losses if loss.kind not in options.ignore_lost]
    texts = [loss.message for loss in refused]
    if refused and all(loss.kind for loss in refused):
        kinds = ",".join(sorted({*options.ignore_lost, *(loss.kind for loss in refused)}))
        texts += [*facts.abilities.errors, f"If that is intended, set {options.variable('ignore_lost')}={kinds}."]
    return sentences(*texts)


def known_symptoms(facts: Facts) -> list[str]:
    """Return the names of the symptoms that the host had before the work began, which may be in an earlier run."""
    if facts.unverified:
        return list(facts.unverified["known"])
    driver = facts.driver
    if driver.loaded and driver.library and driver.loaded != driver.library:  # no device works until that is repaired
        return [name for name in symptoms(facts) if not name.startswith("GPU-")]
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


def failed_since(facts: Facts, before: Result, options: Options) -> str:
    """Return what has gone wrong with a host since `before`, the result of `condition` at its return to service."""
    if error := facts.probe_error:
        return error
    ready = condition(facts)["ready"]
    losses = [Loss("", f"{name} is no longer ready") for name in before["ready"] if name not in ready]
    return _describe([*_compare(facts, before["known"], before.get("baseline"), ()), *losses], facts, options)


def unverified_again(before: Result, playbook: str, units: Collection[str]) -> Unverified:
    """Return the record for a host that has failed since `before`, so that a retry does not take its loss as old.

    Without a boot ID, the next reboot run verifies the host before it lifts the cordon.
    """
    record = Unverified(playbook=playbook, boot_id="", subjects=sorted(units), known=before["known"])
    if before.get("baseline"):
        record["baseline"] = before["baseline"]
    return record


def condition(facts: Facts) -> dict[str, Any]:
    """Return the names of a host's symptoms and of its parts that are ready, and the baseline for its soak."""
    nodes = (("Node", facts.node), ("Slurm node", facts.slurm_node))
    gpus = [f"GPU {gpu.pci}" for gpu in facts.gpus or () if gpu.index is not None]
    earlier = _baseline(facts) or Baseline(abilities={}, failed=[])
    return {
        "known": list(symptoms(facts)),
        "ready": [*(f"{kind} {node.name}" for kind, node in nodes if node and node.ready), *gpus],
        "baseline": {**earlier, "abilities": facts.abilities.record()},
    }
