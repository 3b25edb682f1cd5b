# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A model of a GPU host, which answers the operations of a rollout, a reboot and a reset.

The rollout's record, its mark, the lease and the record of an unverified host are kept by the real host-side code on a
`FakeHost`. The driver, the boot, the Node, the Slurm node and the workloads are modelled after the modules'
documentation.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass, field
from types import SimpleNamespace
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge import session, summary
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import lease, state_format
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance import (
    baseline,
    driver_source,
    facts,
    request,
    restore,
    rollout_state,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.rollback import section as rollback
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.driver import VERSION_FILE
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.clients import pause
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance import (
    paused,
    rollout_record,
    unverified,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance.abilities import Abilities
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance.rollout_plan import (
    mark_facts,
    read_mark,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance.rollout_record import (
    read_record,
    record_facts,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.model import Kind, Tenant
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.table import Action, blockers
from ansible_collections.bettercompute.bcd.plugins.modules import _maintenance
from tests.unit.fakes.asked import edit_asked
from tests.unit.fakes.fake_host import FakeHost

OLD, NEW = "580.95.05", "595.58.03"
DRIVER = "nvidia-driver"
UUID, PCI = "GPU-11111111-2222-3333-4444-555555555555", "0000:17:00.0"
XID = {"code": "xid-119", "verdict": "reset", "uuid": UUID, "pci": PCI, "message": "GPU 0 reported Xid 119."}
REBOOT_REASON = "cpu: CPUs 2-3 are isolated from the next boot: reboot the node"
PAUSED_ENTRIES = (
    paused.Entry(paused.SERVICE, "netdata.service"),
    paused.Entry(paused.LABEL, "nvidia.com/gpu.deploy.dcgm"),
)
Result = dict[str, Any]


def tenant(kind: Kind, name: str) -> Tenant:
    return Tenant(kind, name, (UUID,), f"{kind.value} {name}")


POD, JOB = tenant(Kind.POD, "default/train-0"), tenant(Kind.SLURM_JOB, "42")
CONTAINER = tenant(Kind.GPU_CONTAINER, "1f (jupyter)")
HOLD, GUEST = tenant(Kind.HOLD, "team_a"), tenant(Kind.GUEST, "vm1")
PROCESS, KUBERNETES_HOLD = tenant(Kind.PROCESS, "7 (python3)"), tenant(Kind.KUBERNETES_HOLD, "pods")


_PARSED: dict[tuple[str, str], Any] = {}
_CACHED_PATHS = (lease.PATH, state_format.ROLLOUT_PLAN, rollout_record.PATH, unverified.PATH)
_checked_fields = state_format.StateFile._checked_fields


def _parse_once(file: state_format.StateFile[Any], text: str) -> Any:
    """Checking the same few files again and again would take a third of the tests' time."""
    if file.path not in _CACHED_PATHS or (file.path, text) not in _PARSED:
        _PARSED[file.path, text] = _checked_fields(file, text)
    return _PARSED[file.path, text]


@contextmanager
def host_side(current: Callable[[], Machine]) -> Iterator[None]:
    """Connect the real host-side code to the model, for the machine that runs the current operation."""

    def converge(options: Any, _host: Any, _records: Any) -> Any:
        units = current().converge(options.units)["units"]  # a real pass has forgotten those that the rollout added
        return SimpleNamespace(
            warnings=(), error=None, outcomes=[unit for unit in units if unit["unit"] in options.units]
        )

    def require_source(driver: Result, *_args: Any) -> None:
        current().offer(driver["version"])

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(rollout_state.machine, "open_machine", lambda: current().disk)
        for module in (request, session):
            patch.setattr(module, "host_lock", lambda *_args, **_options: nullcontext())
        patch.setattr(facts, "info_result", lambda *_args: {"ansible_facts": {"bcd": current().host_info()}})
        patch.setattr(facts, "_findings", lambda _context: current().check_health())
        patch.setattr(facts, "read_abilities", lambda _host: current().abilities)
        patch.setattr(baseline, "read_baseline", lambda *_args: (current().baseline(), []))
        patch.setattr(facts, "unusable", lambda _host: {})
        patch.setattr(driver_source, "require_target", lambda settings, *_args: current().offer(settings["version"]))
        patch.setattr(rollout_state, "require_source", require_source)
        patch.setattr(facts, "find_clients", lambda *_args: current().find_clients())
        patch.setattr(pause, "pause_clients", lambda *_args: current().pause_clients())
        patch.setattr(pause, "restore_clients", lambda *_args: (current().restore_clients(), []))
        patch.setattr(restore, "reapply_units", lambda units, _limit: current().reapply(units))
        patch.setattr(rollback, "converge_section", converge)
        patch.setattr(rollback, "render_unit", lambda unit: unit)
        patch.setattr(state_format.StateFile, "_checked_fields", _parse_once)
        yield


def module_params(module: Any, options: Result) -> Result:
    assert options.keys() <= module.OPTIONS.keys()
    return {**{name: spec.get("default") for name, spec in module.OPTIONS.items()}, **options}


def _wait(reason: str, message: str) -> Result:
    return {"pending": [{"reason": reason, "message": message}]}


def _failing(wait: Result) -> Result:
    """A drain that leaves work fails its task, with no `reason`."""
    return {**wait, "failed": True, "msg": wait["pending"][0]["message"]}


@dataclass
class Machine:
    """A host as it really is. `unchecked` names the checks that it has yet to pass since it was last disrupted."""

    name: str
    pool: str = "a"
    has_node: bool = True
    has_slurm: bool = True
    is_down: bool = False
    boots: int = 0
    installed: str = OLD
    loaded: str = OLD
    applied: Result = field(default_factory=lambda: {DRIVER: {"version": OLD}})
    reboot_reasons: dict[str, str] = field(default_factory=dict)
    rebooted_for: dict[str, str] = field(default_factory=dict)
    cordoned_by: str | None = None
    drained_by: str | None = None
    tenants: list[Tenant] = field(default_factory=list)
    findings: list[Result] = field(default_factory=list)
    abilities: Abilities = field(default_factory=lambda: Abilities(node={"nvidia.com/gpu": 1}))
    unchecked: set[str] = field(default_factory=set)
    is_changed: bool = False
    resets: int = 0
    has_clients: bool = False  # a monitor, and a pod that a label pauses
    # How it behaves
    bad_driver: str = ""  # fails the GPU test
    missing_driver: str = ""  # no source offers it
    jobs_end_at: float = 0
    has_disruption_budget: bool = False  # its pods cannot be evicted
    hides_a_restart: bool = False  # the plan of sysctl does not show that a step disrupts
    ignores_reboots: bool = False  # the reason for a reboot outlasts it
    stays_sick: bool = False
    is_ready: bool = True
    is_health_cordoned: bool = False
    facts: Result = field(default_factory=dict)  # replace those of a probe
    disk: FakeHost = field(default_factory=FakeHost, repr=False)

    def __post_init__(self) -> None:
        self.run: Any = None  # the one whose operation this is
        self.seen: list[Tenant] = []  # by the last probe
        self._load_driver()
        edit_asked(self.disk, units=self.applied)

    @property
    def is_unavailable(self) -> bool:
        return bool(self.is_down or self.cordoned_by or self.drained_by or not self.is_ready)

    @property
    def takes_work(self) -> bool:
        return (self.has_node and not self.cordoned_by) or (self.has_slurm and not self.drained_by)

    @property
    def phase(self) -> str:
        return str(record_facts(read_record(self.disk)).get("phase", ""))

    @property
    def is_marked(self) -> bool:
        return read_mark(self.disk) is not None

    @property
    def is_paused(self) -> bool:
        return self.disk.exists(paused.PATH)

    def find_clients(self) -> list[paused.Client]:
        if self.is_paused or not self.has_clients:
            return []
        return [paused.Client(paused.SERVICE, "netdata.service", pauses=True)]

    def pause_clients(self) -> paused.Pause:
        pause = paused.Pause(entries=PAUSED_ENTRIES if self.has_clients else ())
        if pause.entries:
            paused.save_pause(self.disk, pause)
        return pause

    def restore_clients(self) -> paused.Pause:
        pause = paused.read_pause(self.disk)
        self.disk.files.pop(paused.PATH, None)
        return pause

    def state(self) -> str:
        """Return all that a later run can depend on."""
        return repr((self, sorted(it for it in self.disk.files.items() if it[0] != lease.PATH)))

    def _load_driver(self) -> None:
        self.loaded = self.installed
        text = f"NVRM version: NVIDIA UNIX Open Kernel Module for x86_64  {self.loaded}  Release Build\n"
        self.disk.put(VERSION_FILE, text)

    def _having(self, kind: Kind) -> list[str]:
        return [it.name for it in self.tenants if it.kind is kind]

    def _remove(self, kind: Kind) -> None:
        self.tenants = [it for it in self.tenants if it.kind is not kind]

    def _disrupt(self, operation: str) -> None:
        assert not self.find_clients(), f"{operation} without a pause"
        self.run.disrupts(self, operation)
        self.unchecked, self.is_changed = set(self.run.checks), True

    # The modules

    def run_module(self, name: str, check: bool, options: Result) -> Result:
        """A module fails if its result has `msg`."""
        result = getattr(self, name.lstrip("_"))(check, **options)
        return {**result, "failed": True} if "msg" in result else result

    def maintenance(self, check: bool, **options: Any) -> Result:
        result = request.maintenance_result(module_params(_maintenance, options), check)
        if "ansible_facts" in result:
            result["ansible_facts"]["bcd"].update(self.facts)
        return result

    def host_section(self, check: bool, **options: Any) -> Result:
        return self.converge(plan=check, **options)

    def host_plan(self, _check: bool, **options: Any) -> Result:
        return self.converge(plan=True, **options)

    def offer(self, version: str) -> driver_source.Offer:
        if version == self.missing_driver:
            raise request.StepFailed(f"No source offers driver {version}.")
        return driver_source.Offer(version)

    def host_info(self) -> Result:
        self.seen = self.tenants[:]
        node = {"name": self.name, "ready": self.is_ready, "cordoned_by": self.cordoned_by, "remembered": False}
        slurm = {
            "name": self.name,
            "state": ["IDLE", *["DRAIN"] * bool(self.drained_by)],
            "reason": "",
            "ready": True,
            "drained_by": self.drained_by,
            "purposes": ["maintenance"] * (self.drained_by == "us"),
            "jobs": self._having(Kind.SLURM_JOB),
        }
        return {
            "boot_id": f"boot-{self.boots}",
            "driver": {"loaded": self.loaded, "library": self.installed, "flavour": "open"},
            "gpus": [{"index": 0, "uuid": UUID, "pci": PCI, "name": "NVIDIA H100"}],
            "reboot_required": bool(self.reboot_reasons),
            "reboot_reasons": self.reboot_reasons,
            "rebooted_for": self.rebooted_for,
            "ineffective_reboots": [],
            "going_down": "",
            "node": node if self.has_node else {},
            "slurm_node": slurm if self.has_slurm else {},
            "tenants": [it.facts() for it in self.tenants],
            "rollout": record_facts(read_record(self.disk)),
            "rollout_planned": mark_facts(read_mark(self.disk)),
            "unreadable": [],
            "denied": [],
        }

    def baseline(self) -> Result:
        return {"abilities": self.abilities.record(), "failed": []}

    def check_health(self) -> list[Result]:
        if not self.findings:
            self.unchecked.discard("health")
        return self.findings

    def rollout_state(self, check: bool, **options: Any) -> Result:
        return rollout_state.state_result(options, check)

    def kube_node(
        self,
        check: bool,
        state: str,
        timeout: int = 300,
        wait_for_jobs: bool = True,
        keep_cordon: bool = False,
        evict_at_once: bool = False,
        **_declarations: list[str],
    ) -> Result:
        result: Result = {}
        if not self.has_node:
            return {"node": None, "cordoned_by": None, "pending": []}
        if state == "schedulable":
            self._uncordon()
            result = {} if self.is_ready else _wait("NotReady", f"Node {self.name} is not Ready.")
        elif self.cordoned_by == "others":
            result = _wait("Busy", f"Node {self.name} was cordoned by someone else.")
        elif not check:
            self.cordoned_by = "us"
            if state == "drained" and self._having(Kind.POD) and self.has_disruption_budget:
                self.run.sleep(timeout)
                if not keep_cordon:
                    self._uncordon()
                result = _wait("Busy", f"{POD.name} did not leave node {self.name} within {timeout} seconds.")
            elif state == "drained":
                assert wait_for_jobs or not self.run.given.get("wait_for_jobs")
                self._remove(Kind.POD)
        pods = self._having(Kind.POD)
        jobs = pods if self.run.clock() < self.jobs_end_at else []
        lists = {"pods": pods, "jobs": jobs, "rejected_pods": [], "pending": []}
        if state == "drained" and pods and not check:
            result = _failing(result)
        return {"node": self.name, "cordoned_by": self.cordoned_by, **lists, **result}

    def _uncordon(self) -> None:
        if self.cordoned_by == "us":
            self.cordoned_by = "health" if self.is_health_cordoned else None

    def slurm_node(self, _check: bool, state: str, timeout: int = 0) -> Result:
        result: Result = {"pending": []}
        if not self.has_slurm:
            return {"node": None, "drained_by": None, "jobs": [], **result}
        if self.drained_by != "others":
            self.drained_by = None if state == "resumed" else "us"
        elif state != "resumed":
            result = _wait("Busy", f"Slurm node {self.name} was drained by someone else.")
        if state == "drained" and self.drained_by == "us" and self._having(Kind.SLURM_JOB):
            self.run.sleep(max(0, min(timeout, self.jobs_end_at - self.run.clock())))
            if self.run.clock() >= self.jobs_end_at:
                self._remove(Kind.SLURM_JOB)
            else:
                result = _wait("Busy", f"Slurm node {self.name} still has jobs.")
        if state == "drained" and self._having(Kind.SLURM_JOB):
            result = _failing(result)
        return {"node": self.name, "drained_by": self.drained_by, "jobs": self._having(Kind.SLURM_JOB), **result}

    def gpu_verify(self, _check: bool, **_options: Any) -> Result:
        if self.loaded == self.bad_driver or self.loaded != self.installed:
            return {"failed": True, "state": "failed", "summary": "CUDA failed.", "msg": "CUDA failed."}
        self.unchecked.discard("gpus")
        return {"state": "passed", "summary": "1 GPU passed."}

    def gpu_reset(self, _check: bool, gpus: list[str], max_disruption: str, ignore_containers: bool) -> Result:
        if gpus and max_disruption != "gpu":
            return {"changed": False, "reset": [], **_wait("HeldBack", "max_disruption holds the reset back.")}
        if gpus:
            self._disrupt("gpu_reset")
            self.resets += 1
            self.findings = self.findings if self.stays_sick else []
        return {"changed": bool(gpus), "reset": [UUID] * len(gpus), "pending": []}

    def reapply(self, rebooted_for: list[str]) -> Result:
        if rebooted_for or not self.rebooted_for:
            self.unchecked.discard("reapply")
        return {"changed": False, "units": [], "not_ready": []}

    def reboot(self) -> Result:
        self._disrupt("reboot")
        self.is_down = True
        self.disk.files.pop(lease.PATH, None)
        try:
            self.run.sleep(self.run.fleet.boot_seconds)
        finally:  # it boots even if the run is killed
            self.is_down = False
            self.boots += 1
            self.rebooted_for, self.reboot_reasons = {**self.rebooted_for, **self.reboot_reasons}, {}
            self._load_driver()
        return {"changed": True, "rebooted": True}

    def converge(self, units: Result, plan: bool = False, **options: Any) -> Result:
        """Return the result of host_section. Without `only` or `keep_units`, units that it lacks are removed."""
        only = options.get("only")
        leaving = [] if options.get("keep_units") else [name for name in self.applied if name not in units]
        names = [name for name in (*units, *leaving) if plan or only is None or name in only]
        results = [self._unit(name, units.get(name), plan, options.get("max_disruption", "gpu")) for name in names]
        if not plan:
            edit_asked(self.disk, units=self.applied)
            self.rebooted_for = {}
            self.unchecked -= set() if self.reboot_reasons else {"reapply", "plan"}
        elif not self.reboot_reasons:
            self.unchecked.discard("plan")
        section = {"state": summary.state_of(results), "message": "", "conditions": summary.conditions_of(results)}
        return {
            "changed": any(it["changed"] for it in results),
            "units": results,
            "unconverged": [it["unit"] for it in results if it["state"] != "converged"],
            "secrets_needed": [],
            "reboot_required": any(it["reboot_required"] for it in results),
            "section": section,
        }

    def _unit(self, name: str, settings: Result | None, plan: bool, limit: str) -> Result:
        differs = settings != self.applied.get(name)
        is_driver = name == DRIVER and settings is not None
        disrupts = settings["version"] != self.installed if is_driver else differs and self.hides_a_restart and not plan
        step = {"action": f"Change {name}", "disruption": "gpu" if disrupts else "none", "done": False}
        wait: Result = {"pending": []}
        if disrupts and not plan:
            if limit == "none":
                wait = _wait("HeldBack", f"{name}: max_disruption holds a step back.")
            elif self._is_busy():
                wait = _wait("Busy", f"{name}: The GPUs are in use.")
            else:
                self._disrupt("section")
        if not (plan or wait["pending"]):
            step["done"], self.is_changed = True, self.is_changed or differs
            self.applied = {key: it for key, it in {**self.applied, name: settings}.items() if it is not None}
            self.installed = settings["version"] if is_driver else self.installed
        is_ineffective = name == "cpu" and self.ignores_reboots
        needs_reboot = (is_driver and self.installed != self.loaded) or is_ineffective
        if needs_reboot and not wait["pending"]:
            wait = _wait("RebootRequired", f"{name}: reboot the node")
            self.reboot_reasons = self.reboot_reasons if plan else {name: f"{name}: reboot the node"}
        steps = [step] if differs or disrupts else []
        return {
            "unit": name,
            "state": "progressing" if wait["pending"] or (steps and not step["done"]) else "converged",
            "changed": bool(steps) and step["done"],
            "steps": steps,
            "removal": None if settings is not None else "done" if step["done"] else "planned",
            "reboot_required": needs_reboot,
            "conditions": [],
            **wait,
        }

    def _is_busy(self) -> bool:
        """A unit has its own guard. The sequence may rely on it only for a tenant that came after its probe."""
        found = blockers(
            (it._replace(is_paused=bool(self.cordoned_by) and it.kind is not Kind.HOLD) for it in self.tenants),
            Action.INSTALL_DRIVER,
        )
        if found and self.phase != "rolling_back":
            self.run.meets_unit_guard(self, [it for it in self.tenants if it.name in {one.name for one in found}])
        return bool(found)
