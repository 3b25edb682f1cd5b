# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""One host's GPU reset."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ...module_utils.formats.pci_address import normalize_pci_address
from ...module_utils.nvidia.gpu import describe_unmatched, matches
from ...module_utils.system.maintenance_state import GIVEN_UP, Event, Place
from ...module_utils.system.slurm.model import GRES
from ...module_utils.tenants.model import HOLDS, Kind, Tenant, describe
from ...module_utils.tenants.table import CLIENTS, Action, Verdict, blockers, likely_to_fail, with_verdict
from ...module_utils.tenants.waivers import Waivers
from ..sentences import sentences
from .assessment import mismatch_reason
from .clients import client_of, without_paused
from .facts import Facts, Finding, GpuFact
from .guards import lost_layout_reason
from .holds import with_hold_advice
from .host_state import availability, next_boot_reason
from .operations import Stop, problem_of, stop_if
from .options import Options
from .preview import MAY_REBOOT, Lines, workload_lines
from .probes import read_facts
from .restore import following_lines, pending_lines, restore_lines, restore_units
from .sequence import Sequence
from .takeover import can_verify, leave_to_others, reset_may_take
from .tenants import (
    advice_for,
    cordon_waiver,
    drain_may_move,
    is_stopped_by_units,
    local_jobs,
    outlasting,
    owner_reason,
)
from .verification import record_baseline
from .waiting import with_kept_drain
from .waves import DONE, LEFT_OUT, REBOOT, REFUSED, RESET, UNCORDON, HostState, Outcome
from .workloads import with_others_spared


def gpus_to_reset(facts: Facts, options: Options) -> tuple[list[str], str]:
    """Return the PCI addresses of the named GPUs, or else of those whose verdict is reset, and an error or ""."""
    if not options.gpus:
        sick = (finding.pci for finding in facts.findings or () if finding.verdict == "reset")
        error = facts.error("findings")
        return sorted(set(map(_address, sick))), error and f"Cannot check the GPUs' health: {error}"
    if facts.gpus is None:
        return [], f"Cannot list the GPUs: {facts.error('gpus')}"
    gpus = [gpu.to_gpu() for gpu in facts.gpus]
    unmatched = [select for select in options.gpus if not any(matches(select, gpu) for gpu in gpus)]
    named = [_address(gpu.pci) for gpu in gpus if any(matches(select, gpu) for select in options.gpus)]
    return named, sentences(*(describe_unmatched(options.variable("gpus"), select, gpus) for select in unmatched))


def reset_state(host: str, facts: Facts, variables: Mapping[str, Any], is_target: bool, options: Options) -> HostState:
    """Return the state of a host for the reset playbook. A host that a health check took out of service is due too."""
    heeded = facts._replace(node=None) if options.kubernetes == "ignore" else facts
    state = availability(host, heeded, variables, is_target, options.for_reboot()._replace(again=True))
    if not facts.is_probed:
        return state
    gpus, error = gpus_to_reset(facts, options) if is_target else ([], "")
    earlier = facts.maintenance
    is_begun = earlier.begun_by == RESET or bool(earlier.begun_by and facts.has_open_reset)
    needs_drain = is_begun and not state.unavailable  # so finishing the reset uses the budget
    state = state._replace(is_due=bool(gpus or error or needs_drain), was_rebooted=is_begun, cordoned=False)
    state = with_kept_drain(state, facts, options)
    if earlier.is_given_up and not options.again:
        return leave_to_others(state, facts)._replace(skip_reason=GIVEN_UP, is_due=True, is_refused=True)
    if not reset_may_take(facts):
        return leave_to_others(state, facts)._replace(is_due=state.is_due or is_begun, is_refused=is_begun)
    if error:
        return state._replace(skip_reason=error, is_refused=True)
    if gpus and not resets_by_reboot(facts, gpus, options) and (why := mismatch_reason(facts)):
        return state._replace(skip_reason=why, is_refused=True)
    use = with_hold_advice(lambda assumed: _lasting_use(assumed, gpus, options), facts, options)
    return state._replace(skip_reason=state.skip_reason or use)


def _address(pci: str) -> str:
    return normalize_pci_address(pci) or pci


def _ids(facts: Facts, gpus: list[str]) -> list[str]:
    known: tuple[GpuFact | Finding, ...] = (*(facts.gpus or ()), *(facts.findings or ()))
    return [*gpus, *(gpu.uuid for gpu in known if gpu.uuid and _address(gpu.pci) in gpus)]


def _users(facts: Facts, gpus: list[str], options: Options) -> list[Tenant]:
    """Return who is in the way of the reset once the clients are paused."""
    tenants = [tenant for tenant in without_paused(facts.tenants, facts) if not is_stopped_by_units(tenant)]
    ids = _ids(facts, gpus)
    waivers = options.waivers | cordon_waiver(facts, options.kubernetes != "ignore")
    users = blockers(tenants, Action.RESET, ids, waivers) + likely_to_fail(tenants, Action.RESET, ids)
    served = [gpu.uuid for gpu in facts.gpus or () if gpu.has_mps]
    if options.verify_gpus and set(served).intersection(ids):  # one daemon serves them, so all or none can be tested
        users += blockers(tenants, Action.TEST, served, waivers | Waivers.LISTING)
    return list(users)


def _reboot_users(facts: Facts, options: Options) -> list[Tenant]:
    """Return who would lose work in a reboot, on any GPU."""
    tenants = without_paused(facts.tenants, facts)
    waivers = options.waivers | cordon_waiver(facts, options.kubernetes != "ignore") | Waivers.LISTING
    work = with_verdict(tenants, Action.ROLLOUT, Verdict.DRAIN, waivers=waivers)
    return [*blockers(tenants, Action.ROLLOUT, waivers=waivers), *work]


def _idle_clients(users: list[Tenant]) -> list[Tenant]:
    working = {job.pid for job in local_jobs(users)}
    return [user for user in users if user.kind in (*CLIENTS, Kind.SERVICE) and user.pid not in working]


def resets_by_reboot(facts: Facts, gpus: list[str], options: Options) -> bool:
    """Return whether the host is rebooted instead, because a client that is not paused keeps the GPUs open."""
    clients = _idle_clients(_users(facts, gpus, options))
    return (
        options.allow_reboot
        and not options.is_local
        and bool(outlasting(clients, facts, options._replace(drain_tasks="")))
    )


def _with_others_spared(facts: Facts, gpus: list[str], options: Options) -> tuple[Facts, Options]:
    """Let restart_workloads pause only the users of these GPUs, unless the host is rebooted instead."""
    if resets_by_reboot(facts, gpus, options):
        return facts, options
    return with_others_spared(facts, options, _users(facts._replace(clients=()), gpus, options))


def describe_reset(facts: Facts, options: Options) -> Lines:
    """Return the host's lines in the plan."""
    gpus = gpus_to_reset(facts, options)[0] if facts.is_probed else []
    work = f"GPU {', '.join(gpus)}" if gpus else "Finish a reset."
    may_reboot = options.allow_reboot and not options.is_local
    if resets_by_reboot(facts, gpus, options):
        lines = [("Drain and reboot", f"{work}, because {describe(_idle_clients(_users(facts, gpus, options)))}.")]
    else:
        lines = [("Drain and reset", work)]
        if may_reboot:
            lines.append((MAY_REBOOT, "If the reset does not cure the GPU."))
    if not may_reboot:  # for which every workload is paused
        facts, options = _with_others_spared(facts, gpus, options)
    lines += workload_lines(facts, options, pauses=True, reboots=may_reboot)
    if may_reboot or facts.maintenance.has_rebooted:
        lines += following_lines(facts)
    return (*lines, *pending_lines(facts), *restore_lines(facts.applied))


def _lasting_use(facts: Facts, gpus: list[str], options: Options) -> str:
    """Return why no drain will let the reset finish, or ""."""
    users = _users(facts, gpus, options)
    if resets_by_reboot(facts, gpus, options):
        if reason := next_boot_reason(facts, options.for_reboot()) or lost_layout_reason(facts, options):
            return reason
        users = _reboot_users(facts, options)
    owners = (user for user in users if user.kind in (*HOLDS, Kind.VFIO, Kind.GUEST))
    if reason := owner_reason(owner for owner in owners if not drain_may_move(owner, options)):
        return reason
    return _describe_use("The host is in use", outlasting(users, facts, options), facts, options)


def _describe_use(lead: str, users: list[Tenant], facts: Facts, options: Options) -> str:
    if not users:
        return ""
    only_containers = all(user.kind is Kind.GPU_CONTAINER for user in users)
    advice = advice_for(users, facts, options, "ignore_containers" if only_containers else "")
    clients = [client_of(user, facts) for user in _idle_clients(users)]
    if not (options.is_local or options.allow_reboot) and any(client is None or client.obstacle for client in clients):
        advice += " To reboot the host instead, add -e bcd_reset_allow_reboot=true."
    return f"{lead}: {describe(users)}. {advice}"


class Reset(Sequence):
    """Drain the host, reset its GPUs, verify them and return it. A GPU that stays sick does not stop the pool."""

    reboots: bool
    has_failed_gpu = False  # in its reset or its test

    def take(self, turn: str) -> Outcome:
        """Return the outcome of the turn."""
        if error := self.facts.probe_error:
            return Outcome(REFUSED, error, True)
        state = reset_state("", self.facts, {}, True, self.options)
        if turn == UNCORDON and state.cordoned:
            return self.release(Outcome(DONE))
        self.gpus = gpus_to_reset(self.facts, self.options)[0] if turn == RESET else []
        self.reboots = resets_by_reboot(self.facts, self.gpus, self.options)
        self.facts, self.options = _with_others_spared(self.facts, [*self.gpus, *self.gpus_to_cure()], self.options)
        try:
            stop_if(state.error or state.skip_reason, REFUSED if state.error or state.is_refused else LEFT_OUT)
            if not (self.gpus or state.was_rebooted):
                raise Stop("No GPU needs a reset any more.")
            self._cure(self._empty())
            if not can_verify(self.facts.maintenance):
                return self.hand_over("Its GPUs were reset.")
            self.resume()
        except Stop as stop:
            outcome = Outcome(stop.state or LEFT_OUT, stop.reason, bool(state.unavailable))
            if self.place is Place.PLANNED:
                return outcome
            if not (self.stop_fails or self.facts.maintenance.begun_by):
                return self.release(outcome)
            self.keep_out()
            failure = REFUSED if self.stop_fails else outcome.state
            return Outcome(failure, stop.reason, True, remains="It stays out of service until a run verifies it.")
        return Outcome(DONE, "", self.stays_out)

    def _empty(self) -> Facts:
        if self.gpus and self.options.max_disruption != "gpu":
            raise Stop("max_disruption holds the reset back. Set bcd_converge_max_disruption=gpu.", REFUSED)
        self.heed_window()
        self.move(Event.DRAIN)
        self.begin(self.gpus)
        self.drain()
        record_baseline(self.ops, self.options, self.begun, self.facts.applied, self.gpus)
        return self._pause()

    def _pause(self) -> Facts:
        facts = self.guard(self._obstacle, self.options.drain_timeout)
        self.pause_clients()
        if self.must_restore:  # a pause can take minutes
            facts = self.guard(self._obstacle, self.options.drain_timeout)
        return facts

    def _cure(self, facts: Facts) -> None:
        """Reset and verify. With allow_reboot, a GPU that stays sick gets one reboot, and is then given up."""
        try:
            self._attempt(facts)
        except Stop as stop:
            if not self.options.allow_reboot or self.options.is_local or not self._stays_sick():
                raise
            earlier = self.facts.maintenance
            had_reboot = earlier.begun_by == RESET and earlier.has_rebooted and not self.options.again
            if self.reboots or had_reboot:
                raise Stop(sentences(stop.reason, self._give_up()), stop.state) from None
            self._cure(self._prepare_reboot(stop.reason))

    def _attempt(self, facts: Facts) -> None:
        self.has_failed_gpu = False
        if self.reboots:
            self._reboot(facts)
        else:
            self._reset_gpus()
        self.move(Event.VERIFY)
        if can_verify(self.facts.maintenance):
            self._verify()
        else:
            self.require_cure("reset")

    def test_gpus(self, is_drained: bool) -> None:
        """Remember a failure. A reboot would not help with that of a client, or of the site's tasks."""
        self.has_failed_gpu = True
        super().test_gpus(is_drained)
        self.has_failed_gpu = False

    def _stays_sick(self) -> bool:
        return self.has_failed_gpu or (self.stop_fails and bool(read_facts(self.ops, health=True).maintenance.cure))

    def _prepare_reboot(self, failure: str) -> Facts:
        """Return a probe once all GPUs are free. Raises Stop."""
        self.ops.say(f"The reset did not help: {failure}")
        self.reboots = True
        self.options = self.options._replace(spared=())
        try:
            stop_if(lost_layout_reason(self.facts, self.options))
            facts = self._pause()
            stop_if(next_boot_reason(facts, self.options.for_reboot()))
        except Stop as stop:
            raise Stop(sentences(failure, f"The host cannot be rebooted: {stop.reason}"), REFUSED) from None
        self.move(Event.STOP, Event.PLAN, Event.DRAIN)
        return facts

    def _give_up(self) -> str:
        """Record that no later run is to try again, and return a sentence on that."""
        facts = read_facts(self.ops)
        if not facts.unverified:
            return ""
        result = self.ops.module("_maintenance", unverified={**facts.unverified, "given_up": facts.boot_id})
        return problem_of(result) or GIVEN_UP

    def gpus_to_cure(self) -> list[str]:
        """Return all GPUs of an earlier reset."""
        return self.facts.maintenance.gpus

    def _verify(self) -> None:
        earlier = self.facts.maintenance
        if earlier.begun_by == REBOOT and earlier.has_rebooted:
            self._restore(earlier.units)
        elif self.facts.slurm_node and GRES in self.facts.slurm_node.purposes:  # slurmd may wait for an edit
            self._restore([])
        restore_units(self.ops, self.options, self.facts.applied)
        ids = tuple(_ids(self.facts, [*self.gpus, *self.gpus_to_cure()]))
        self.verify(
            is_drained=True, is_strict_on=lambda name: name.startswith(ids) or _address(name.partition(" ")[0]) in ids
        )

    def _reset_gpus(self) -> None:
        self.ops.say(f"Resetting GPU {', '.join(self.gpus)}" if self.gpus else "Finishing an earlier reset")
        result = self.ops.module(
            "gpu_reset",
            gpus=self.gpus,
            max_disruption=self.options.max_disruption,
            ignore_containers=self.options.ignore_containers,
        )
        self.has_failed_gpu = result.get("reason") == "StepFailed"
        is_untouched = "reset" in result and not result["changed"]
        if not (is_untouched and problem_of(result)):
            self.move(Event.CHANGE)
        stop_if(problem_of(result), REFUSED)

    def _reboot(self, facts: Facts) -> None:
        stop_if(next_boot_reason(facts, self.options.for_reboot()), REFUSED)  # while the host may still return
        self.move(Event.CHANGE)
        self.reboot(facts, "a GPU reset")
        self._restore(sorted(facts.reboot_reasons))

    def _restore(self, units: list[str]) -> None:
        applied = self.reapply(units)
        stop_if(problem_of(applied) or sentences(*applied["not_ready"]), prefix="Cannot restore the host's settings: ")

    def _obstacle(self, facts: Facts) -> str:
        users = _reboot_users(facts, self.options) if self.reboots else _users(facts, self.gpus, self.options)
        return _describe_use("The GPUs are still in use", users, facts, self.options)

    def check_owners(self, facts: Facts) -> None:
        """Raise Stop for a newcomer that no drain moves, or for a job outside Kubernetes that does not end in time."""
        stop_if(_lasting_use(facts, self.gpus, self.options))
        if self._local_obstacle(facts) and not self.options.drain_tasks:
            self.guard(self._local_obstacle, self.options.drain_timeout)

    def _local_obstacle(self, facts: Facts) -> str:
        return self._obstacle(facts._replace(tenants=local_jobs(facts.tenants)))
