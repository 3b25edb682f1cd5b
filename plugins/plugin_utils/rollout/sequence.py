# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The stages that a rollout, a reboot and a reset share: out of service, guard, reboot, verify, back into service."""

from __future__ import annotations

from collections.abc import Callable, Collection

from ...module_utils.formats.text import join_first
from ...module_utils.nvidia.clients import MIG_MANAGER_LABEL
from ...module_utils.system.maintenance_state import TRANSITIONS, Event, Need, NextRun, Place
from ...module_utils.system.paused import Work
from ...module_utils.system.unverified import Unverified
from ..sentences import sentences
from .clients import patience, selection
from .drain import Drain, JobsRemain
from .facts import Facts, parse_facts
from .guards import back_in_service
from .holds import allow_new_holds
from .host_state import next_boot_reason
from .losses import Losses
from .operations import Displaced, Link, Operations, Result, Stop, problem_of, stop_if
from .options import Options
from .probes import poll_facts, probe, read_facts, require_lease
from .takeover import awaits_cure, can_verify, next_run_after
from .verification import await_devices, condition, had_mig_devices, known_symptoms, verify_gpus
from .waiting import new_kept_drain, owns_drain
from .waves import DONE, FAILED, LEFT_OUT, NO_ANSWER, PARTIAL, REFUSED, WAITING, Outcome
from .window import OutsideWindow, closed_reason
from .workloads import MAX_NAMES, all_work, ended_by_pause

MAX_PAUSES = 3
RETRY_SECONDS = 30  # for a pause or its end, which need the API server and the container runtime


class StaysSick(Stop):
    """A GPU has kept its fault, which says nothing about the pool's other hosts."""


class Sequence:
    """One host's turn. `facts` are from its start."""

    def __init__(self, operations: Operations, options: Options) -> None:
        self.ops, self.options = operations, options
        self.ops.selection = lambda: selection(self.options)
        self.place = Place.PLANNED
        self.has_clients = False  # a probe has shown one to pause or to restart
        self.is_pausing = False
        self.pauses_mig_manager = False
        self.must_restore = False  # the host may have the record of a pause
        self.restore_failure = ""  # one that another attempt would only repeat
        self.facts = Facts()
        self.begun = Facts()  # the same, without an earlier record of unverified work that `begin` has replaced
        self.has_node = self.cordons = self.has_slurm = self.drains_slurm = False
        self.has_verified_reboot = False  # for the units that waited on it
        self.stays_out = False  # someone else, a health check or another need keeps the host out of service
        self.next_run: NextRun | None = None  # if the turn has found a need that no record shows
        self.awaited_jobs = ""  # describes those that have outlasted the drain
        self.losses = Losses(operations)
        self.reloaded: set[str] = set()  # the containers of proxies
        self.at_stake: list[Work] = []  # in the clients that the latest probe would pause
        self.gpus: list[str] = []  # to reset
        self.rejected_pods: dict[str, list[str]] = {"before": [], "after": []}
        self.condition: Result = {}  # at the return to service; see verification.condition

    def run(self, turn: str) -> Outcome:
        """Take the host through its turn. Raises Paused."""
        try:
            self.facts = self.probe_first()
            self.has_node = self.cordons = self.options.kubernetes != "ignore" and bool(self.facts.node)
            self.has_slurm = self.drains_slurm = self.options.slurm and bool(self.facts.slurm_node)
            self.must_restore = bool(self.facts.paused or self.facts.error("paused"))
            self._note_clients(self.facts)
            self.losses.take_over(self.facts)
            return self._with_next_run(self._end_pause(self.take(turn)))
        except Displaced as displaced:
            return Outcome(FAILED, str(displaced), True)
        except OutsideWindow as closed:
            state = self.facts.maintenance
            is_out = state.records.is_kept_out or state.records.is_quarantined
            return Outcome(WAITING if state.waiting else LEFT_OUT, str(closed), is_unavailable=is_out)

    def _with_next_run(self, outcome: Outcome) -> Outcome:
        outcome = outcome._replace(reloaded=", ".join(f"container {name}" for name in sorted(self.reloaded)))
        if outcome.state == DONE and not outcome.is_unavailable:
            return outcome._replace(not_back=self.losses.describe())
        facts = parse_facts(self.ops.once(lambda link: probe(link, diagnoses=True)))
        self.losses.drop_survivors(facts)
        outcome = outcome._replace(not_back=self.losses.describe())
        if facts.probe_error:  # its error may be the loss of the host
            return outcome._replace(is_unavailable=True)
        return outcome._replace(next_run=self.next_run or next_run_after(self.options.playbook, facts))

    def move(self, *events: Event) -> None:
        """Follow the host's place through these events."""
        for event in events:
            self.place = TRANSITIONS[self.place][event]

    @property
    def stop_fails(self) -> bool:
        """Whether a stop is a failure of the change by now."""
        return TRANSITIONS[self.place][Event.STOP] is Place.FAILED

    @property
    def remaining(self) -> tuple[Need, ...]:
        """What the host needs of other playbooks before it returns to service."""
        needs = self.facts.maintenance.needs_after(self.options.playbook)
        if self.facts.kept_drain and not owns_drain(self.facts, self.options):
            return (*needs, Need.DRAIN)
        return needs

    def probe_first(self) -> Facts:
        """Return the first probe."""
        return read_facts(self.ops, health=True)

    def take(self, turn: str) -> Outcome:
        """Return the outcome of the turn."""
        raise NotImplementedError

    def check_owners(self, facts: Facts) -> None:
        """Raise Stop if the host has an owner that no drain will move, so that its pods need not be evicted."""
        raise NotImplementedError

    # Out of service

    def window_reason(self) -> str:
        """Return why the host may not begin a disruption now, or ""."""
        return self.ops.once(lambda link: closed_reason(self.options.window, self.facts, link.clock()))

    def heed_window(self) -> None:
        """Raise OutsideWindow unless the host may begin a disruption."""
        if reason := self.window_reason():
            raise OutsideWindow(reason)

    def drain(self, heeds_pool: bool = True) -> None:
        """Take the host out of every scheduler. No job is ended. With `heeds_pool`, give up once the pool stops."""
        if self.options.pauses_workloads:
            stop_if(
                self.facts.error("clients") or self.facts.error("containers"),
                REFUSED,
                "Cannot find the GPU clients to pause: ",
            )
        try:
            self._leave_schedulers(Drain(self.ops, self.options, heeds_pool, was_kept=bool(self.facts.kept_drain)))
        except JobsRemain as stop:
            self.awaited_jobs = stop.jobs
            raise
        if owns_drain(self.facts, self.options):
            stop_if(problem_of(self.ops.module("_maintenance", kept_drain={})), REFUSED)
        self.ops.user_tasks("drain", self.options.drain_tasks)

    def _leave_schedulers(self, drain: Drain) -> None:
        if self.drains_slurm and self.facts.slurm_node:
            drain.empty_slurm_node(self.facts.slurm_node.jobs)
        if self.cordons and self.facts.node:
            cordoned = drain.cordon(self.facts.node.name)
            self.rejected_pods["before"] = cordoned.get("rejected_pods") or []
            drain.empty_node(cordoned, self._check_eviction)

    def _check_eviction(self) -> None:
        facts = read_facts(self.ops)
        stop_if(facts.probe_error or self.back_in_service(facts))
        self.check_owners(facts)

    def heed_pool(self, heeds_pool: bool = True) -> None:
        """Raise Stop if the pool has stopped while this host waited."""
        if heeds_pool:
            stop_if(self.ops.once(lambda link: link.pool_stopped()), LEFT_OUT)

    def keep_out(self) -> None:
        """Keep new work off the host. It may never have been drained, and may be unreachable."""
        if self.cordons:
            self.ops.module("kube_node", state="cordoned")
        if self.has_slurm:
            self.ops.module("slurm_node", state="draining")

    # Guards

    def back_in_service(self, facts: Facts) -> str:
        """Return why new work may have reached the host since its drain, or ""."""
        return back_in_service(facts, self.cordons, self.has_slurm)

    def guard(self, obstacle: Callable[[Facts], str], timeout: int = 0) -> Facts:
        """Return a fresh probe, or raise Stop unless the host is still out of service and free of the obstacle."""

        def awaited(facts: Facts) -> str:
            if facts.probe_error or self.back_in_service(facts):
                return facts.probe_error
            return obstacle(facts)

        missed: list[str] = []
        for _attempt in range(MAX_PAUSES):
            facts = poll_facts(self.ops, awaited, timeout)
            stop_if(facts.probe_error or self.back_in_service(facts) or obstacle(facts))
            self._note_clients(facts)
            # The pause has spared a workload whose job has ended since, or someone has started another.
            missed = [f"{it.kind} {it.name}" for it in facts.clients if it.is_workload and it.pauses]
            if not (self.is_pausing and missed):
                return facts
            self.pause_clients()
        raise Stop(f"Jobs keep starting in {join_first(missed, MAX_NAMES)}. Run again when they have ended.")

    # GPU clients

    def _note_clients(self, facts: Facts) -> None:
        self.at_stake = ended_by_pause(facts)
        self.has_clients |= any(client.pauses or client.restarts for client in facts.clients)
        self.has_clients |= self.options.restart_workloads and bool(facts.containers)
        paused = (*facts.paused, *(client.setting for client in facts.clients))
        self.pauses_mig_manager |= any(MIG_MANAGER_LABEL in name for name in paused)

    def pause_clients(self, timeout: int = RETRY_SECONDS) -> None:
        """Stop the known monitors and the clients that the site has named, also for the next boots. Raises Stop."""
        self.is_pausing = True
        if self.has_clients or self.must_restore or self.options.pause_services or self.options.pause_containers:
            self.must_restore = True
            self.losses.expect(self.at_stake)
            self._change_clients("pause", timeout)

    def restore_clients(self) -> None:
        """End this run's pause, or an earlier one's. Raises Stop."""
        self.is_pausing = False
        if self.must_restore:
            result = self._change_clients("restore", RETRY_SECONDS)
            self.must_restore = False
            self.reloaded.update(result["reloaded"])
            if result["clients"]:
                self.ops.say(f"Restored {join_first(result['clients'], MAX_NAMES)}")

    def _change_clients(self, verb: str, timeout: int) -> Result:
        given = {"lease": "hold", "clients": verb, **selection(self.options), **patience(self.options)}

        def attempt(link: Link) -> tuple[Result, str]:
            link.say(f"Waiting for the GPU clients to {'stop' if verb == 'pause' else 'work again'}", prints=False)
            result = require_lease(link.module("_maintenance", given))
            if result.get("retryable") is False:
                return result, ""
            return result, problem_of(result)

        result = self.ops.until(attempt, timeout)
        failure = problem_of(result) and f"Cannot {verb} the GPU clients: {problem_of(result)}"
        self.restore_failure = failure if verb == "restore" and result.get("retryable") is False else ""
        stop_if(failure, REFUSED)
        return result

    def _end_pause(self, outcome: Outcome) -> Outcome:
        """A host that stays out of service gets its clients back too: its monitors are needed most now."""
        try:
            stop_if(self.restore_failure)
            self.restore_clients()
        except Stop as stop:
            if stop.reason not in outcome.reason:
                outcome = outcome._replace(reason=sentences(outcome.reason, stop.reason))
            if outcome.state in (DONE, LEFT_OUT):
                outcome = outcome._replace(state=REFUSED)
            return outcome._replace(is_unavailable=True)
        return outcome

    # The change

    def begin(self, subjects: list[str]) -> None:
        """Record that the host may not return unverified. An earlier run's record has the symptoms from before it."""
        facts, state = self.facts, self.facts.maintenance
        if state.place is Place.DRAINING and self.remaining:  # that rollout has left nothing to verify
            facts = facts._replace(unverified=None)
        self.begun, earlier = facts, facts.unverified
        record = Unverified(
            playbook=earlier["playbook"] if earlier else self.options.playbook,
            boot_id=earlier["boot_id"] if earlier else facts.boot_id,
            subjects=sorted({*subjects, *facts.maintenance.units, *self.gpus_to_cure()}),
            known=known_symptoms(facts),
        )
        if earlier and "baseline" in earlier:
            record["baseline"] = earlier["baseline"]
        if self.losses.ended:
            record["ended"] = dict(self.losses.ended)
        result = self.ops.module("_maintenance", unverified=record)
        stop_if(problem_of(result), REFUSED, "Cannot record the work on the host: ")

    def gpus_to_cure(self) -> list[str]:
        """Return the GPUs of an earlier reset that must be well before the host returns."""
        state = self.facts.maintenance
        return state.gpus if awaits_cure(state) else []

    def require_cure(self, work: str) -> None:
        """Raise StaysSick unless the work has cured the GPUs."""
        facts = read_facts(self.ops, health=True)
        stop_if(facts.probe_error)
        if facts.maintenance.cure:
            findings = sentences(*(finding.message for finding in facts.findings or ()))
            raise StaysSick(f"The {work} did not recover the GPU: {findings}")

    def hand_over(self, done: str) -> Outcome:
        """End the turn of a host that only another playbook can verify."""
        needs = ", then ".join(need.value for need in self.remaining)
        return Outcome(PARTIAL, f"{done} The host stays out of service, and needs {needs}.", is_unavailable=True)

    def reboot(self, facts: Facts, purpose: str = "") -> None:
        """Reboot the host for a purpose, or else for its waiting units. `facts` are those of the guard."""
        stop_if(next_boot_reason(facts, self.options.for_reboot()), REFUSED)
        timeout = self.options.reboot_timeout
        reasons = purpose or ", ".join(facts.reboot_reasons or facts.rebooted_for)
        self.losses.expect(all_work(facts))
        self.ops.say(f"Rebooting for {reasons}")
        stop_if(problem_of(self.ops.once(lambda link: link.reboot(f"Rebooted for {reasons}", timeout))))
        after = read_facts(self.ops)
        if not after.is_probed:
            raise Stop(f"Cannot probe the host after the reboot: {after.failure or NO_ANSWER}")
        if after.boot_id in ("", facts.boot_id):
            raise Stop(f"The host did not reboot: its boot ID is still {facts.boot_id}. Check its console.")
        if self.is_pausing:  # the boot may have started a client that was down before
            self._note_clients(after)
            self.pause_clients(self.options.ready_timeout)

    def reapply(self, units: list[str]) -> Result:
        """Run host_reapply for these units and their dependents, and repeat it while one is not ready."""
        given = {"rebooted_for": units, "max_disruption": self.options.max_disruption}

        def attempt(link: Link) -> tuple[Result, str]:
            result = link.module("host_reapply", given)
            return result, sentences(*result.get("not_ready") or ())

        return self.ops.until(attempt, self.options.ready_timeout, pause=10)

    def verify(
        self, is_drained: bool, is_strict_on: Callable[[str], bool] = lambda _name: False, units: Collection[str] = ()
    ) -> None:
        """Raise Stop unless the host can do all that it could before, except what a change of its units intends.

        `is_strict_on` selects the earlier symptoms that the work must have cured. `units` add to those of `begin`.
        """
        if self.pauses_mig_manager and had_mig_devices(read_facts(self.ops)):  # only it creates them again
            self.restore_clients()
            await_devices(self.ops, self.options, self.facts, is_strict_on, units)
        if self.options.verify_gpus:
            self.test_gpus(is_drained)
        self.restore_clients()
        if self.options.verify_tasks or self.options.resume_tasks:
            allow_new_holds(self.ops)
        self.ops.user_tasks("verification", self.options.verify_tasks)
        after = await_devices(self.ops, self.options, self.facts, is_strict_on, units)
        self.condition = condition(after)
        self.losses.settle(after, self.options, has_paused=self.has_clients or bool(self.facts.paused))

    def test_gpus(self, is_drained: bool) -> None:
        """Raise Stop if CUDA has a new failure."""
        verify_gpus(self.ops, self.options, self.has_node, is_drained)

    # Back into service

    def resume(self, runs_tasks: bool = True) -> None:
        """Undo the drain, and wait until the schedulers have the host again, unless it needs another playbook."""
        # Under the cordon of an earlier run, converge may have changed the layout.
        self.must_restore |= any(client.is_outdated for client in self.facts.clients)
        self.restore_clients()
        if self.remaining:
            self.stays_out = True
            if can_verify(self.facts.maintenance):
                self._record_return()
            return
        self.ops.user_tasks("resume", self.options.resume_tasks if runs_tasks else "")
        node, slurm = self._settle_schedulers()
        is_quarantined = node.get("cordoned_by") == "health" or "health" in slurm.get("purposes", ())
        if is_quarantined and self.condition:  # the work may have cured it, and only a check lifts that cordon
            self.ops.module("_maintenance", lease="hold", check_health=True)
            node, slurm = self._settle_schedulers()
        self.rejected_pods["after"] = node.get("rejected_pods") or []
        self.stays_out = bool(node.get("cordoned_by") or slurm.get("drained_by"))
        self.stays_out |= self.options.include_drained and self.has_slurm and not self.drains_slurm
        stop_if(sentences(problem_of(node), problem_of(slurm)), prefix="The Node is not back in service: ")
        self._record_return()
        if self.condition:
            names = (("Node", node), ("Slurm node", slurm))
            ready = [f"{kind} {result['node']}" for kind, result in names if result.get("node")]
            self.condition = {**self.condition, "ready": list({*self.condition["ready"], *ready})}

    def _record_return(self) -> None:
        ended: Result = {"kept_drain": {}} if owns_drain(self.facts, self.options) else {}
        cleared = self.ops.module("_maintenance", unverified={}, rebooted=self.has_verified_reboot, **ended)
        stop_if(problem_of(cleared), prefix="Cannot record the host's return to service: ")

    def _settle_schedulers(self) -> tuple[Result, Result]:
        node = self._settle("kube_node", "schedulable") if self.has_node else {}
        return node, self._settle("slurm_node", "resumed") if self.drains_slurm else {}

    def _settle(self, module: str, state: str) -> Result:
        def attempt(link: Link) -> tuple[Result, str]:
            result = link.module(module, {"state": state})
            return result, problem_of(result)

        self.ops.say("Uncordoning the Node" if module == "kube_node" else "Resuming the Slurm node")
        return self.ops.until(attempt, self.options.ready_timeout)

    def release(self, outcome: Outcome, runs_tasks: bool = True) -> Outcome:
        """Return an unchanged host to service unless it is to wait for its jobs, and return its outcome after that."""
        if self.awaited_jobs and self.options.keep_draining and not self.remaining:
            drain = new_kept_drain(self.facts, self.options, self.awaited_jobs, self.gpus)
            problem = problem_of(self.ops.module("_maintenance", unverified={}, kept_drain=drain._asdict()))
            if not problem:
                return Outcome(WAITING, f"It stays drained for {drain.awaited}.", is_unavailable=True)
            outcome = Outcome(REFUSED, f"Cannot record the drain on the host: {problem}")
        try:
            self.resume(runs_tasks)
        except Stop as stop:
            return Outcome(REFUSED, sentences(outcome.reason, stop.reason), True)
        return outcome._replace(is_unavailable=self.stays_out)
