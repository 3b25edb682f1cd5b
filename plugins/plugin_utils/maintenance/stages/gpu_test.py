# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Run CUDA on the host's GPUs. Only a failure that the host did not have before its work counts."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from functools import partial
from typing import Any

from ....module_utils.engine.unit_names import FABRIC_MANAGER, NVIDIA_DRIVER
from ....module_utils.formats.option_names import rename_options
from ....module_utils.system.maintenance.abilities import to_abilities
from ....module_utils.system.maintenance.state import REBOOTING
from ....module_utils.system.maintenance.unverified import Baseline, failed_tests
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


def run_gpu_test(context: Context) -> None:
    """Test all GPUs of an idle host, or the free ones of any other. Raises Stop for a new failure."""
    if not context.options.verification.verify_gpus:
        return
    host = context.host
    if context.start.nvidia.gpus != ():
        host.say("Testing the GPUs")
    is_reboot = WorkKind.REBOOT in context.work.kinds  # which lets pods, holds and servers return with the boot
    is_idle = context.work.needs_drain and not is_reboot
    given = _test_options(context.options, is_idle=is_idle)
    if context.options.playbook in REBOOTING and _has_expectations(given):
        given = _without_unmet_expectations(context, given)
    attempt = partial(_attempt, context, given, started=host.clock(), is_idle=is_idle)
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
    context.gpu_test.has_no_working_gpu = "failed" in statuses and "passed" not in statuses
    if result.get("state") == "failed" or (is_idle and result.get("state") == "untested"):
        host.say((AS_BEFORE if "msg" in result else "Warning: ") + result["summary"])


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


def _attempt(context: Context, given: Mapping[str, Any], *, started: float, is_idle: bool) -> Result:
    """Return gpu_verify's result. It has not `failed` for an old failure, and `is_early` on a starting host."""
    host = context.host
    result = host.module("gpu_verify", **given)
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
    return {
        **result,
        "is_early": may_be_starting and host.clock() < started + context.options.verification.ready_timeout,
    }


def _test_options(options: Options, *, is_idle: bool) -> dict[str, Any]:
    """Return the options of gpu_verify. A GPU that may be in use does not fail the host for being untested."""
    given = dict(options.gpu_test)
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
        if gpu in subjects_of(facts) or not (name in baseline["failed"] or gpu in sick):
            return False
    return True


def _awaits_fabric(result: Result, facts: Facts) -> bool:
    """Return whether Fabric Manager may still be training the links, which takes up to minutes."""
    baseline = baseline_of(facts)
    had = to_abilities(baseline["abilities"] if baseline else None)
    has_fabric = had.joined or any("fabricmanager" in client for client in had.clients)
    return bool(has_fabric) and any(device["cuda_error"] == FABRIC_NOT_READY for device in result["devices"])
