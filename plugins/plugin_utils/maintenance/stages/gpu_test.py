# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Run CUDA on the host's GPUs. Only a failure that the host did not have before its work counts."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from functools import partial
from typing import Any

from ....module_utils.engine.unit_names import FABRIC_MANAGER, GPU_SETTINGS, GPU_SHARING, MIG_LAYOUT, NVIDIA_DRIVER
from ....module_utils.formats.option_names import rename_options
from ....module_utils.formats.pci_address import normalize_pci_address
from ....module_utils.health.verdicts import DCGM_FAILED
from ....module_utils.limits import STRESS_LEVEL
from ....module_utils.system.maintenance.abilities import SPEED, Loss, Speeds, slower_tests, to_abilities
from ....module_utils.system.maintenance.state import REBOOTING
from ....module_utils.system.maintenance.unverified import Baseline, failed_tests, speeds_of
from ..decide.canary_state import has_failed_patch
from ..decide.regressions import baseline_of, known_symptoms, subjects_of
from ..decide.remedies import advise
from ..model.blocker import GPU_TEST_FAILED, UNREACHABLE, Reason
from ..model.facts import Facts
from ..model.options import VERIFY_VARIABLES, Options
from ..model.parse_facts import parse_facts
from ..model.results import Result, problem_of
from ..model.work import WorkKind
from ..remote.stops import stop_if
from .context import Context

VALIDATOR_SECONDS = 15  # the GPU Operator's validator computes for a moment after each boot, even on a drained host
FABRIC_NOT_READY = 802  # CUDA's error
EXPECTATIONS = ("expected_gpus", "expected_rdma_ports", "expected_rdma_rate", "require")
AS_BEFORE = "Warning, as before the change: "


def run_gpu_test(context: Context, units: Collection[str] = ()) -> list[Loss]:
    """Test all GPUs of an idle host, or the free ones of any other, and return the speed that they have lost.

    `units` have changed beside those of the work. Raises Stop for a new failure.
    """
    if not context.options.verification.verify_gpus:
        return []
    host = context.host
    if context.start.nvidia.gpus != ():
        host.say("Testing the GPUs")
    is_reboot = WorkKind.REBOOT in context.work.kinds  # which lets pods, holds and servers return with the boot
    is_idle = context.work.needs_drain and not is_reboot
    given = _test_options(context.options, is_idle=is_idle)
    if context.options.playbook in REBOOTING and _has_expectations(given):
        given = _without_unmet_expectations(context, given)
    before = _speeds_before(context, units)
    seen: dict[str, Mapping[str, int]] = {}
    attempt = partial(_attempt, context, given, before, seen, started=host.clock(), is_idle=is_idle)
    timeout = max(VALIDATOR_SECONDS, context.options.verification.ready_timeout)
    result = host.poll(attempt, lambda tested: tested["summary"] if tested.get("is_early") else "", timeout)

    for check in result.get("checks", ()):
        if check["status"] == "warning":
            host.say(f"Warning from the check {check['check']}: {check['message']}")
    problem = problem_of(rename_options(result, VERIFY_VARIABLES))
    follows_patch = WorkKind.PATCH in context.work.kinds or has_failed_patch(context.start)
    fix = ""
    if is_reboot and not follows_patch:
        fix = advise(context.options, {"verify_gpus": "false"}, "return the host without this test").fix
    stop_if(Reason(problem, fix), GPU_TEST_FAILED)
    statuses = {device["status"] for device in result.get("devices", ())}
    context.gpu_test.failures = list(failed_tests(result).values()) if statuses or context.start.nvidia.gpus else []
    untested = [check for check in result.get("checks", ()) if check["check"] == "health"]
    context.gpu_test.failures += [check["message"] for check in untested]
    is_reset_untested = any(check.get("pci") in context.work.reset.gpus for check in untested)
    context.gpu_test.unfit = "The reset cannot be verified." if is_reset_untested else ""
    context.gpu_test.has_no_working_gpu = "failed" in statuses and "passed" not in statuses
    context.gpu_test.failing = _failing_gpus(result) if "msg" in result else set()
    if result.get("state") == "failed" or (is_idle and result.get("state") == "untested"):
        host.say((AS_BEFORE if "msg" in result else "Warning: ") + result["summary"])
    speeds = speeds_of(result)
    # A workload that starts during the test slows it down as much.
    for loss in slower_tests(before, {device: it for device, it in seen.items() if device not in speeds}):
        host.say(f"Warning: {loss.message} It is in use now, so it was not tested again.")
    return list(slower_tests(before, speeds))


def _failing_gpus(result: Result) -> set[str | None]:
    """Return the addresses of the GPUs on which a device has failed, and none has passed."""
    devices = [(device["status"], normalize_pci_address(device["pci"])) for device in result.get("devices", ())]
    return {pci for status, pci in devices if status == "failed" and ("passed", pci) not in devices}


def _speeds_before(context: Context, units: Collection[str]) -> Speeds:
    """Return the speeds that the GPUs have to keep. A lower power limit, or a share of a GPU, is slower on purpose."""
    work = context.work
    changed = {*units, *subjects_of(context.start), *work.change.changing, *work.reboot.units}
    if changed & {GPU_SETTINGS, MIG_LAYOUT, GPU_SHARING}:
        return {}
    earlier = baseline_of(context.start)
    return context.gpu_test.speeds_before or (earlier and earlier.get("speeds")) or {}


def _has_expectations(given: Mapping[str, Any]) -> bool:
    return any(name in given for name in EXPECTATIONS)


def _without_unmet_expectations(context: Context, given: Mapping[str, Any]) -> dict[str, Any]:
    """Return the options without the expectations that the host is not known to have met before. Raises Stop."""
    facts = context.probe()
    stop_if(facts.probe_error, UNREACHABLE)
    baseline = baseline_of(facts)
    met = (baseline.get("met") if baseline else None) or ()
    kept = {name: value for name, value in given.items() if name in met or name not in EXPECTATIONS}
    if required := [check for check in given.get("require", ()) if check in met]:
        kept["require"] = required
    if unmet := [VERIFY_VARIABLES[name] for name in given if kept.get(name) != given[name]]:
        context.host.say(f"Warning: {', '.join(unmet)}: not seen to hold before the reboot, so not enforced.")
    return kept


def _attempt(
    context: Context,
    given: Mapping[str, Any],
    before: Speeds,
    seen: dict[str, Mapping[str, int]],
    *,
    started: float,
    is_idle: bool,
) -> Result:
    """Return gpu_verify's result. It has not `failed` for an old failure, and `is_early` on a starting host.

    `seen` gets the latest speeds of each device.
    """
    host = context.host
    result = _test(context, given, is_idle=is_idle)
    has_time = host.clock() < started + context.options.verification.ready_timeout
    seen.update(speeds_of(result))
    slower = next(slower_tests(before, speeds_of(result)), None)
    if slower and has_time and SPEED not in context.options.verification.ignore_lost:  # it may be hot for a moment
        return {**result, "summary": slower.message, "is_early": True}
    may_have_validator = is_idle and context.cordons and host.clock() < started + VALIDATOR_SECONDS
    if result.get("state") == "untested" and may_have_validator:
        return {**result, "is_early": True}
    if not (problem_of(result) and failed_tests(result)) or given.get("fail_on") == "partial":
        return result
    facts = parse_facts(host.probe(health=True))
    if _failed_before(context, given, result, facts):
        return {**result, "failed": False}
    # A host answers early in its boot.
    may_be_starting = WorkKind.REBOOT in context.work.kinds or _awaits_fabric(result, facts)
    return {**result, "is_early": may_be_starting and has_time}


def _test(context: Context, given: Mapping[str, Any], *, is_idle: bool) -> Result:
    """After a reboot, workloads may be back. DCGM then runs only if the CUDA test has found all GPUs free."""
    result = context.host.module("gpu_verify", **given)
    level = context.options.gpu_test.get("dcgm_level")
    if is_idle or not (level and context.work.needs_drain):
        return result
    statuses = {device["status"] for device in result.get("devices", ()) if device["uuid"]}
    if statuses == {"passed"} or (level < STRESS_LEVEL and statuses):
        return context.host.module("gpu_verify", **{**given, "dcgm_level": level})
    if "not_tested" in statuses:
        warning = {"check": "dcgm", "status": "warning", "message": f"Level {level} was not run: a GPU is in use."}
        return {**result, "checks": [*result["checks"], warning]}
    return result


def _test_options(options: Options, *, is_idle: bool) -> dict[str, Any]:
    """Return the options of gpu_verify. A GPU that may be in use does not fail the host for being untested."""
    given = {**options.gpu_test, "skip": [*options.gpu_test.get("skip", ()), "health"]}  # the facts have the findings
    if not is_idle:
        given["dcgm_level"] = 0
        if given.get("fail_on") != "never":
            given["fail_on"] = "failed"
    elif (
        options.workloads.ignore_processes
    ):  # an ignored program may still have its GPU, or have it again after the boot
        given.setdefault("fail_on", "failed")
    return given


def _failed_before(context: Context, given: Mapping[str, Any], result: Result, facts: Facts) -> bool:
    """Return whether every failed test is older than the work, and not what the work is for."""
    is_for_driver = not {NVIDIA_DRIVER, FABRIC_MANAGER}.isdisjoint(subjects_of(facts))
    has_working_gpu = any(device["status"] == "passed" for device in result["devices"])
    if not facts.is_probed or (is_for_driver and not has_working_gpu):
        return False
    if facts.nvidia.driver_fault and not (result["devices"] or context.options.boot.without_driver):
        return False  # its kernel may have no module, and the next host would get that kernel
    baseline = baseline_of(facts)
    had_driver = baseline is not None and baseline["abilities"]["gpus"]
    expects_gpus = had_driver or facts.nvidia.driver.library or result["devices"] or _has_expectations(given)
    if not expects_gpus:  # such as a host of guests
        return WorkKind.REBOOT in context.work.kinds or baseline is not None
    if baseline is None:  # it was changed by hand, or its record has none
        return False
    return _are_known_failures(failed_tests(result), baseline, facts)


def _are_known_failures(tests: Collection[str], baseline: Baseline, facts: Facts) -> bool:
    """Return whether each test failed before or is that of a sick GPU, and the work was not for its GPU."""
    known = known_symptoms(facts, facts.stored.unverified)
    sick = {finding.pci for finding in facts.nvidia.findings or () if f"{finding.pci} {finding.code}" in known}
    for name in tests:
        gpu = name.partition(" ")[0]
        if gpu == "dcgm" and _has_only_known_dcgm_findings(facts, known):  # no baseline runs DCGM
            continue
        if gpu in subjects_of(facts) or not (name in baseline["failed"] or gpu in sick):
            return False
    return True


def _has_only_known_dcgm_findings(facts: Facts, known: Collection[str]) -> bool:
    gpus = [finding.pci for finding in facts.nvidia.findings or () if finding.code == DCGM_FAILED]
    return bool(gpus) and all(f"{gpu} {DCGM_FAILED}" in known and gpu not in subjects_of(facts) for gpu in gpus)


def _awaits_fabric(result: Result, facts: Facts) -> bool:
    """Return whether Fabric Manager may still be training the links, which takes up to minutes."""
    baseline = baseline_of(facts)
    had = to_abilities(baseline["abilities"] if baseline else None)
    has_fabric = had.joined or any("fabricmanager" in client for client in had.clients)
    return bool(has_fabric) and any(device["cuda_error"] == FABRIC_NOT_READY for device in result["devices"])
