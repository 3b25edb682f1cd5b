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
from .guards import probe_error
from .host_state import availability, facts_of, left_to_other_playbook
from .operations import Result, Stop, problem_of
from .options import Options
from .sequence import Sequence, Stage, require
from .tenants import cordon_waiver, owner_reason, read_error, tenants_of
from .waves import DONE, LEFT_OUT, REFUSED, RESET, HostState, Outcome


def gpus_to_reset(facts: Result, options: Options) -> tuple[list[str], str]:
    """Return the PCI addresses of the named GPUs, or else of those whose verdict is reset, and an error or ""."""
    if not options.gpus:
        sick = (finding["pci"] for finding in facts.get("findings") or () if finding["verdict"] == "reset")
        error = read_error(facts, "findings")
        return sorted(set(map(_address, sick))), error and f"Cannot check the GPUs' health: {error}"
    if facts.get("gpus") is None:
        return [], f"Cannot list the GPUs: {read_error(facts, 'gpus')}"
    gpus = [Gpu(-1 if it["index"] is None else it["index"], it["uuid"], it["pci"], it["name"]) for it in facts["gpus"]]
    unmatched = [select for select in options.gpus if not any(matches(select, gpu) for gpu in gpus)]
    named = [_address(gpu.pci) for gpu in gpus if any(matches(select, gpu) for select in options.gpus)]
    return named, sentences(*(describe_unmatched(options.variable("gpus"), select, gpus) for select in unmatched))


def reset_state(host: str, probed: Any, variables: Mapping[str, Any], is_target: bool, options: Options) -> HostState:
    """Return the state of a host for the reset playbook. A host that a health check took out of service is due too."""
    facts = facts_of(probed)
    if facts and options.kubernetes == "ignore":
        probed = {"ansible_facts": {"bcd": {**facts, "node": {}}}}
    state = availability(host, probed, variables, is_target, options.for_reboot()._replace(again=True))
    if not facts:
        return state
    gpus, error = gpus_to_reset(facts, options) if is_target else ([], "")
    is_begun = (facts.get("unverified") or {}).get("playbook") == "reset"
    needs_drain = is_begun and not state.unavailable  # so finishing the reset uses the budget
    state = state._replace(is_due=bool(gpus or error or needs_drain), was_rebooted=is_begun, cordoned=False)
    if left := left_to_other_playbook(state._replace(cordoned=_is_in_maintenance(facts)), facts, "reset"):
        return left
    if error:
        return state._replace(skip_reason=error, is_refused=True)
    return state._replace(skip_reason=state.skip_reason or _lasting_use(facts, gpus, options))


def _is_in_maintenance(facts: Result) -> bool:
    purposes = (facts.get("slurm_node") or {}).get("purposes", ())
    return (facts.get("node") or {}).get("cordoned_by") == "us" or "maintenance" in purposes


def _address(pci: str) -> str:
    return normalize_pci_address(pci) or pci


def _ids(facts: Result, gpus: list[str]) -> list[str]:
    known = (*(facts.get("gpus") or ()), *(facts.get("findings") or ()))
    return [*gpus, *(it["uuid"] for it in known if it["uuid"] and _address(it["pci"]) in gpus)]


def _users(facts: Result, gpus: list[str], options: Options) -> list[Tenant]:
    tenants, ids = tenants_of(facts), _ids(facts, gpus)
    waivers = options.waivers | cordon_waiver(facts, options.kubernetes != "ignore")
    users = blockers(tenants, Action.RESET, ids, waivers)
    served = [it["uuid"] for it in facts.get("gpus") or () if (it.get("sharing") or {}).get("mode") == MPS]
    if options.verify_gpus and set(served).intersection(ids):  # one daemon serves them, so all or none can be tested
        users += blockers(tenants, Action.TEST, served, waivers | Waivers.LISTING)
    return list(users)


def _lasting_use(facts: Result, gpus: list[str], options: Options) -> str:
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
        if error := probe_error(self.first):
            return Outcome(REFUSED, error, True)
        state = reset_state("", self.first, {}, True, self.options)
        self.gpus = gpus_to_reset(self.facts, self.options)[0] if turn == RESET else []
        try:
            require(state.error or state.skip_reason, REFUSED if state.error or state.is_refused else LEFT_OUT)
            require("" if self.gpus or state.was_rebooted else "No GPU needs a reset any more.")
            self._reset()
        except Stop as stop:
            outcome = Outcome(stop.state or LEFT_OUT, stop.reason, bool(state.unavailable))
            if self.stage is Stage.CHECKING:
                return outcome
            if self.stage is Stage.DRAINING and not (state.was_rebooted or _is_in_maintenance(self.facts)):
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
        require(problem_of(result), REFUSED)
        self.verify_gpus(is_drained=True)
        ids = tuple(_ids(self.facts, [*self.gpus, *self.earlier_subjects()]))
        self.await_devices(lambda name: name.startswith(ids) or _address(name.partition(" ")[0]) in ids)
        self.resume()

    def _obstacle(self, probed: Result) -> str:
        users = describe(_users(facts_of(probed), self.gpus, self.options))
        return users and f"The GPUs are still in use: {users}. Run again when they are free."

    def check_owners(self, probed: Result) -> None:
        """Raise Stop for a hold, a guest or a container that has taken one of the GPUs since the first probe."""
        require(_lasting_use(facts_of(probed), self.gpus, self.options))
