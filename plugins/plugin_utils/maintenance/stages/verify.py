# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Verify that a host can do all that it could before its work, except what the work intends."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from ....module_utils.health.description import ADVICE
from ....module_utils.health.verdicts import REBOOT, RESET
from ....module_utils.system.maintenance.abilities import (
    CLIENTS,
    DEVICES,
    GUESTS,
    MOUNTS,
    RDMA,
    SERVERS,
    SPEED,
    Loss,
    lost_mounts_and_ports,
    to_abilities,
)
from ....module_utils.system.maintenance.unverified import Baseline
from ...sentences import sentences
from ..decide.guests import lost_servers
from ..decide.regressions import (
    baseline_of,
    describe_regressions,
    find_regressions,
    known_symptoms,
    subjects_of,
    symptoms,
)
from ..decide.work.reset import gpu_ids, pci_address
from ..model.blocker import GPU_STILL_UNHEALTHY, UNREACHABLE, Blocker, Effect
from ..model.facts import Facts
from ..model.options import Options
from ..remote.stops import Stop, stop_if
from .context import Context
from .gpu_test import AS_BEFORE, run_gpu_test
from .pause import restore_clients


def verify_host(context: Context, *, units: Collection[str] = (), recovered_gpus: Sequence[str] = ()) -> Facts:
    """Test the host and restore its clients. Return the facts with which it has passed, or raise Stop.

    `units` have changed beside those in the host's record. The `recovered_gpus` must have lost their old symptoms too.
    """
    start = context.start
    checks = context.options.verification
    ids = tuple(gpu_ids(start.nvidia, recovered_gpus))
    tolerated = {name for name in known_symptoms(start, start.stored.unverified) if not _concerns(name, ids)}
    _await_mounts_and_ports(context)
    if context.pause.has_mig_manager and _had_mig_devices(context.probe()):  # only it creates them again
        restore_clients(context)
        _await_devices(context, tolerated, units)
    slower = run_gpu_test(context, units)
    _require_no_loss(context, slower, start)
    _warn_of(context, slower)
    restore_clients(context)
    if checks.verify_tasks or checks.resume_tasks:
        _allow_new_holds(context)
    context.host.run_tasks("verification", checks.verify_tasks)
    facts = _await_devices(context, tolerated, units)
    has_paused_workloads = context.pause.has_workloads or bool(start.users.paused)
    lost = context.losses.count(facts, context.options, has_paused_workloads=has_paused_workloads)
    _require_no_loss(context, lost, facts)
    return facts


def _require_no_loss(context: Context, losses: list[Loss], facts: Facts, prefix: str = "") -> None:
    """Raise Stop unless the site accepts these losses."""
    cause, fix, _remedy = describe_regressions(losses, facts, context.options)
    if cause:
        kinds = {loss.kind for loss in losses}.difference(context.options.verification.ignore_lost)
        if kinds & {SPEED, MOUNTS, RDMA} and (record := context.probe().stored.unverified):
            context.host.save_unverified({**record, "is_degraded": True})
        rules_out_kernel = kinds <= {MOUNTS, SERVERS}
        cause = prefix + without_advice(cause)
        raise Stop(Blocker("VerificationFailed", Effect.FAIL, cause, fix, rules_out_kernel=rules_out_kernel))


def _warn_of(context: Context, accepted: Sequence[Loss]) -> None:
    for loss in accepted:
        context.host.say(f"Warning: {loss.message}")


def require_recovery(context: Context, work: str) -> None:
    """Raise Stop unless the work, such as "reboot", has made the GPUs healthy."""
    facts = context.probe(health=True)
    stop_if(facts.probe_error, UNREACHABLE)
    if facts.maintenance.recovery_action:
        findings = sentences(*(finding.message for finding in facts.nvidia.findings or ()))
        cause = f"The {work} did not recover the GPU: {without_advice(findings)}"
        raise Stop(Blocker(GPU_STILL_UNHEALTHY, Effect.FAIL, cause))


def without_advice(findings: str) -> str:
    """A health check does not know what the run has tried. The run's last line names what is left."""
    return findings.replace(f" {ADVICE[RESET]}", "").replace(f" {ADVICE[REBOOT]}", "")


def _note_sick_gpus(context: Context, facts: Facts) -> None:
    """Add the findings that a verified host has kept, and whether it is left without a GPU that is fit for work."""
    test = context.gpu_test
    sick = [finding for finding in facts.nvidia.findings or () if not finding.is_of_test]
    test.failures += [without_advice(finding.message) for finding in sick if finding.pci not in test.failing]
    gpus = {pci_address(gpu.pci) for gpu in facts.nvidia.gpus or ()}
    if gpus and gpus <= {*test.failing, *(finding.pci for finding in sick)}:
        test.unfit = "None of its GPUs works, as before."


def _concerns(symptom: str, ids: tuple[str, ...]) -> bool:
    """Return whether a symptom's name, which begins with a GPU's UUID or address, is that of one of these GPUs."""
    return symptom.startswith(ids) or pci_address(symptom.partition(" ")[0]) in ids


def _had_mig_devices(facts: Facts) -> bool:
    baseline = baseline_of(facts)
    return bool(baseline and to_abilities(baseline["abilities"]).mig)


def _allow_new_holds(context: Context) -> None:
    """Let the host bind holds before its return to service, as the site's own tasks may."""
    if record := context.probe().stored.unverified:
        context.host.save_unverified({**record, "takes_holds": True})


def _await_mounts_and_ports(context: Context) -> None:
    """Wait for the file systems and RDMA ports, which a workload needs when it starts. Raises Stop."""
    options = context.options
    earlier = baseline_of(context.start)
    had = to_abilities(earlier["abilities"]) if earlier else context.start.nvidia.abilities
    if not (had.active_ports or any((had.mounts or {}).values())):
        return

    def losses(facts: Facts) -> list[Loss]:
        if error := facts.probe_error:
            return [Loss("", error)]
        baseline = baseline_of(facts)
        before = to_abilities(baseline["abilities"] if baseline else None)
        return list(lost_mounts_and_ports(before, facts.nvidia.abilities))

    def awaited(facts: Facts) -> str:
        return sentences(*(loss.message for loss in losses(facts) if loss.kind not in options.verification.ignore_lost))

    facts = context.poll_facts(awaited, options.verification.ready_timeout, health=True)
    prefix = "After its reboot, " if facts.is_probed and facts.maintenance.has_rebooted else ""
    _require_no_loss(context, losses(facts), facts, prefix)


def _required_baseline(facts: Facts, options: Options) -> Baseline | None:
    """A server whose loss is accepted is not required as a GPU client either."""
    baseline = baseline_of(facts)
    if not (baseline and SERVERS in options.verification.ignore_lost):
        return baseline
    clients = [name for name in baseline["abilities"]["clients"] if name not in baseline.get("servers", ())]
    return {**baseline, "abilities": {**baseline["abilities"], "clients": clients}}


def _has_final_loss(losses: Sequence[Loss], options: Options) -> bool:
    return any(loss.is_final and loss.kind not in options.verification.ignore_lost for loss in losses)


def _await_devices(context: Context, tolerated: Collection[str], units: Collection[str]) -> Facts:
    """Wait until the host has all that it had, and return its facts. Raises Stop."""
    options = context.options

    def known(facts: Facts) -> set[str]:
        """The GPU test has judged its own findings."""
        return {*tolerated, *(f"{it.pci} {it.code}" for it in facts.nvidia.findings or () if it.is_of_test)}

    def losses(facts: Facts) -> list[Loss]:
        if error := facts.probe_error or facts.error("unverified"):
            return [Loss("", error)]
        regressions = find_regressions(
            facts, known(facts), _required_baseline(facts, options), [*subjects_of(facts), *units]
        )
        return regressions + lost_servers(facts, options)

    def awaited(facts: Facts) -> str:
        if any(f"{finding.pci} {finding.code}" not in known(facts) for finding in facts.nvidia.findings or ()):
            return ""  # no wait ends a finding
        refused = [loss for loss in losses(facts) if loss.kind not in options.verification.ignore_lost]
        return "" if _has_final_loss(refused, options) else sentences(*(loss.message for loss in refused))

    facts = context.poll_facts(awaited, options.verification.ready_timeout, health=True)
    lost = losses(facts)
    if _has_final_loss(lost, options):  # the rest has not had its time, but a missing GPU may be the cause
        lost = [loss for loss in lost if loss.is_final or loss.kind in ("", DEVICES)]
    prefix = (
        "" if all(loss.kind in (MOUNTS, RDMA, GUESTS, CLIENTS, SPEED) for loss in lost) else "The GPUs are not usable: "
    )
    _require_no_loss(context, lost, facts, prefix)
    _warn_of(context, lost)
    if remaining := [text for name, text in symptoms(facts).items() if name in tolerated]:
        context.host.say(AS_BEFORE + sentences(*dict.fromkeys(remaining)))
    _note_sick_gpus(context, facts)
    return facts
