# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""One host's GPU reset."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ...module_utils.formats.pci_address import normalize_pci_address
from ...module_utils.nvidia.gpu import Gpu, describe_unmatched, matches
from ...module_utils.tenants.model import HOLDS, Kind, Tenant, describe
from ...module_utils.tenants.table import Action, blockers
from ...module_utils.tenants.waivers import Waivers
from ...module_utils.units.gpu_sharing.settings import MPS
from ..sentences import sentences
from .assessment import drain_may_move, idle_containers
from .facts import Facts, Finding, GpuFact
from .host_state import availability, left_to_other_playbook
from .operations import Stop, problem_of, stop_if
from .options import Options
from .outage import read_outage
from .sequence import Sequence, Stage
from .tenants import cordon_waiver, owner_reason
from .verification import await_devices, verify_gpus
from .waves import DONE, LEFT_OUT, REFUSED, RESET, HostState, Outcome


def gpus_to_reset(facts: Facts, options: Options) -> tuple[list[str], str]:
    """Return the PCI addresses of the named GPUs, or else of those whose verdict is reset, and an error or ""."""
    if not options.gpus:
        sick = (finding.pci for finding in facts.findings or () if finding.verdict == "reset")
        error = facts.error("findings")
        return sorted(set(map(_address, sick))), error and f"Cannot check the GPUs' health: {error}"
    if facts.gpus is None:
        return [], f"Cannot list the GPUs: {facts.error('gpus')}"
    gpus = [Gpu(-1 if it.index is None else it.index, it.uuid, it.pci, it.name) for it in facts.gpus]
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
    outage = read_outage(facts, options.for_reboot())
    is_begun = outage.begun_by == "reset"
    needs_drain = is_begun and not state.unavailable  # so finishing the reset uses the budget
    state = state._replace(is_due=bool(gpus or error or needs_drain), was_rebooted=is_begun, cordoned=False)
    if left := left_to_other_playbook(state._replace(cordoned=outage.is_in_maintenance), facts, outage, "reset"):
        return left
    if error:
        return state._replace(skip_reason=error, is_refused=True)
    return state._replace(skip_reason=state.skip_reason or _lasting_use(facts, gpus, options))


def _address(pci: str) -> str:
    return normalize_pci_address(pci) or pci


def _ids(facts: Facts, gpus: list[str]) -> list[str]:
    known: tuple[GpuFact | Finding, ...] = (*(facts.gpus or ()), *(facts.findings or ()))
    return [*gpus, *(it.uuid for it in known if it.uuid and _address(it.pci) in gpus)]


def _users(facts: Facts, gpus: list[str], options: Options) -> list[Tenant]:
    tenants, ids = facts.tenants, _ids(facts, gpus)
    waivers = options.waivers | cordon_waiver(facts, options.kubernetes != "ignore")
    users = blockers(tenants, Action.RESET, ids, waivers)
    served = [it.uuid for it in facts.gpus or () if (it.sharing or {}).get("mode") == MPS]
    if options.verify_gpus and set(served).intersection(ids):  # one daemon serves them, so all or none can be tested
        users += blockers(tenants, Action.TEST, served, waivers | Waivers.LISTING)
    return list(users)


def _lasting_use(facts: Facts, gpus: list[str], options: Options) -> str:
    users = _users(facts, gpus, options)
    lasting = (user for user in users if user.kind in (*HOLDS, Kind.VFIO, Kind.GUEST))
    if reason := owner_reason(owner for owner in lasting if not drain_may_move(owner, options)):
        return reason
    return owner_reason(idle_containers(users, options), "go ahead with -e bcd_reset_ignore_containers=true")


class Reset(Sequence):
    """Drain the host, reset its GPUs, verify them and return it. A GPU that stays sick does not stop the pool."""

    gpus: list[str]

    def take(self, turn: str) -> Outcome:
        """Return the outcome of the turn."""
        if error := self.facts.probe_error:
            return Outcome(REFUSED, error, True)
        state = reset_state("", self.facts, {}, True, self.options)
        self.gpus = gpus_to_reset(self.facts, self.options)[0] if turn == RESET else []
        try:
            stop_if(state.error or state.skip_reason, REFUSED if state.error or state.is_refused else LEFT_OUT)
            if not (self.gpus or state.was_rebooted):
                raise Stop("No GPU needs a reset any more.")
            self._reset()
        except Stop as stop:
            outcome = Outcome(stop.state or LEFT_OUT, stop.reason, bool(state.unavailable))
            if self.stage is Stage.CHECKING:
                return outcome
            if self.stage is Stage.DRAINING and not (state.was_rebooted or self.outage.is_in_maintenance):
                return self.release(outcome)
            self.keep_out()
            failure = REFUSED if self.stage is Stage.CHANGING else outcome.state
            return Outcome(failure, stop.reason, True, remains="It stays out of service until a reset verifies it.")
        return Outcome(DONE, "", self.stays_out)

    def _reset(self) -> None:
        self.stage = Stage.DRAINING
        self.begin(self.gpus)
        self.drain()
        self.guard(self._obstacle, self.options.drain_timeout)
        self.ops.say(f"Resetting GPU {', '.join(self.gpus)}" if self.gpus else "Finishing an earlier reset")
        result = self.ops.module(
            "gpu_reset",
            gpus=self.gpus,
            max_disruption=self.options.max_disruption,
            ignore_containers=self.options.ignore_containers,
        )
        is_untouched = "reset" in result and not result["changed"]
        self.stage = Stage.DRAINING if is_untouched and problem_of(result) else Stage.CHANGING
        stop_if(problem_of(result), REFUSED)
        verify_gpus(self.ops, self.options, self.has_node, is_drained=True)
        ids = tuple(_ids(self.facts, [*self.gpus, *self.earlier_subjects()]))
        self.condition = await_devices(
            self.ops,
            self.options,
            self.facts,
            lambda name: name.startswith(ids) or _address(name.partition(" ")[0]) in ids,
        )
        self.resume()

    def _obstacle(self, facts: Facts) -> str:
        users = describe(_users(facts, self.gpus, self.options))
        return users and f"The GPUs are still in use: {users}. Run again when they are free."

    def check_owners(self, facts: Facts) -> None:
        """Raise Stop for a hold, a guest or a container that has taken one of the GPUs since the first probe."""
        stop_if(_lasting_use(facts, self.gpus, self.options))
