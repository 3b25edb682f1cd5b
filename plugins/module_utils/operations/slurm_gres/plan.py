# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plan a change of Slurm's devices, in an order that no job can notice and that any later pass can finish.

Claim the new devices, drain the node, wait for its jobs, stop slurmd, write the files, and release the old devices.
Then wait until slurm.conf has the same GPUs and any prolog that they need, start slurmd and resume the node. slurmd
stays stopped meanwhile, because slurmctld marks a node as invalid that registers with other GPUs than it expects, and
replaces the drain's reason.
"""

from __future__ import annotations

from collections import Counter
from typing import Any, NamedTuple

from ...engine.codes import Disruption
from ...engine.file_steps import ensure_absent, ensure_file
from ...engine.plan import History, Plan, PlanBuilder, Unit
from ...engine.predicted_host import is_known
from ...engine.step import Effect, command_line, record, remove, write
from ...errors import Refused, StepFailed
from ...nvidia.claims import SLURM_GRES
from ...system.slurm import drain
from ...system.slurm.daemon import SERVICE
from ...system.slurm.model import GRES, SlurmNode, render_node
from ...system.systemd.model import DAEMON_RELOAD
from ...system.systemd.steps import control, plan_daemon_reload
from ...tenants.model import Kind, Tenant, describe
from ...tenants.services import guard_services
from ...tenants.table import Action, Verdict, blockers, with_verdict
from . import files
from .devices import Choice, Resource, count_types, missing_gpus, needs_prolog
from .location import beside
from .probe import STOPPED, Settings, State, check, choose, known_devices, new_devices, probe
from .record import FILE, Record
from .type_names import unmatched_keys

NAME = "slurm-gres"
GROUP = "Slurm's GPUs"
REGISTER_SECONDS = 60.0
NO_SLURMD = "slurmd is not installed, so Slurm gets no GPUs.\nInstall it, or leave this host out of the task."
NO_PROLOG = "Without bcd's task prolog, a job's CUDA_VISIBLE_DEVICES can name a device that Slurm did not give it."


def plan(settings: Settings, observed: State, history: History) -> Plan:
    """Plan the steps to the goal of the options or, for a pass, of the state file."""
    builder = PlanBuilder()
    if not observed.path:
        if settings.path:
            builder.add_result("gres", "")
        if observed.on_bus and not settings.leaving:
            builder.wait_for_site(NO_SLURMD, in_spec="progressing")
        return builder.plan()
    with builder.group(GROUP):
        if not settings.path:
            _drain_for_replaced_gpu(builder, observed)
        goal, choice = choose(settings, observed)
        counts = count_types(choice.given)
        builder.add_result("gres", files.render_gres(counts))
        builder.add_result("devices", [_describe(resource) for resource in choice.given])
        builder.add_result("withheld", dict(choice.withheld))
        if is_known(observed.slurm) and observed.slurm.node:
            builder.add_result("node", observed.slurm.node.name)
        if settings.types and choice.given and (keys := unmatched_keys(settings.types, known_devices(observed))):
            builder.advise(f"No device of this node matches these keys of types: {', '.join(keys)}.")
        text = _conf_text(settings, observed, goal, choice)
        if users := describe(_users(observed, choice).blocking):
            _drain_for_replaced_gpu(builder, observed)
            builder.wait(
                "Busy",
                f"Slurm's GPUs stay as they are, because a device that it would get is in use: {users}.\nRun "
                "again when it is free, or exclude it.",
            )
        else:
            _Change(builder, observed, history, goal, choice).plan(text, counts, is_pass=not settings.path)
    return builder.plan()


def _describe(resource: Resource) -> dict[str, object]:
    return {"id": resource.id, "uuid": resource.uuid, "type": resource.type, "files": list(resource.files)}


def _drain_for_replaced_gpu(builder: PlanBuilder, observed: State) -> None:
    """Until Slurm has the new GPU, a slurmd that has not been through its start check gives jobs the old UUID."""
    shares = observed.record.gpus if observed.record else {}
    if not (missing_gpus(observed.inventory, shares) and observed.drop_in):
        return
    # A lost GPU has its address for a UUID. The health check decides about its node.
    others = [gpu for gpu in observed.inventory if gpu.uuid not in (*shares, gpu.pci)]
    if any(files.checks_slot(observed.drop_in.text, gpu.pci) for gpu in others):
        builder.add(*drain.plan(drain.Settings(drain.DRAINING, GRES), observed.slurm).steps)


def _conf_text(settings: Settings, observed: State, goal: Record, choice: Choice) -> str:
    """Return the new gres.conf. Raises if the file is not the host's own, or has GPU lines that must stay."""

    def error(message: str) -> Exception:  # a pass is not refused for the files of another task
        return Refused(message) if settings.path else StepFailed(message, retryable=False)

    if not goal.leaving and (problem := observed.location.unread or observed.location.shared):
        raise error(problem)
    if observed.conf and not observed.conf.regular:
        raise error(f"{goal.path} is not a regular file. Other nodes may share it: give this node a copy of its own.")
    before, after = files.split_conf(goal.path, observed.conf_text)
    if observed.conf and _has_foreign_block(observed):
        if goal.leaving:
            return observed.conf.text
        raise error(
            f"The block of bettercompute.bcd in {goal.path} lists no GPU of this host, so it is another node's. Give "
            "each node a file of its own. If this file is a copy, delete the block."
        )
    if not goal.leaving and observed.included:
        raise error(
            f"A file that {goal.path} includes offers GPUs: {observed.included[0].strip()!r}. Remove such lines."
        )
    foreign = files.gpu_lines(before + after)
    if foreign and not goal.leaving:
        if not goal.take_over:
            raise error(
                f"{goal.path} already offers GPUs: {foreign[0].strip()!r}. Remove such lines, or run slurm_gres with "
                "take_over: true to turn them into comments."
            )
        before = files.disable_gpu_lines(before)
        after = files.disable_gpu_lines(after)
    return files.render_conf(before, choice.given, after)


def _has_foreign_block(observed: State) -> bool:
    """Return whether bcd's block has only devices that this host neither has nor gave to Slurm."""
    uuids = set(files.block_uuids(observed.conf_text))
    saved = observed.record
    if saved and saved.devices:  # it has no MIG UUIDs, and those of an earlier layout exist nowhere else
        uuids = {uuid for uuid in uuids if not uuid.startswith("MIG-")}
    if not uuids or (saved and uuids.intersection(saved.devices)):
        return False
    present = {device.uuid for device in known_devices(observed)}
    return uuids.isdisjoint({*present, *(gpu.uuid for gpu in observed.inventory)})


class _Users(NamedTuple):
    """The tenants of the devices that Slurm is to get."""

    blocking: list[Tenant]
    possible: list[Tenant]


def _users(observed: State, choice: Choice) -> _Users:
    """A process whose MIG device is unknown may be on one that Slurm does not get, as a hold's workload is."""
    new = new_devices(observed, choice)
    users = _Users([], list(with_verdict(observed.tenants, Action.GIVE_TO_SLURM, Verdict.NOTE, new)))
    for tenant in blockers(observed.tenants, Action.GIVE_TO_SLURM, new):
        if tenant.kind is Kind.PROCESS and not tenant.unreadable and tenant.has_any(choice.withheld):
            users.possible.append(tenant)
        else:
            users.blocking.append(tenant)
    return users


class _Edit(NamedTuple):
    """A change that the site has to make in slurm.conf."""

    problem: str
    fix: str


class _Change:
    """The steps of one plan. `saved` is the state file after the steps so far."""

    def __init__(self, builder: PlanBuilder, observed: State, history: History, goal: Record, choice: Choice) -> None:
        self.builder = builder
        self.observed = observed
        self.history = history
        self.goal = goal
        self.choice = choice
        self.saved = observed.record
        self.slurmd_runs = observed.slurmd not in ("", *STOPPED)

    def plan(self, text: str, counts: Counter[str], *, is_pass: bool) -> None:
        is_stale = text != self.observed.conf_text
        if self.goal.leaving and not (self.saved or is_stale):
            return
        node = self._node(is_stale)
        atoms = tuple(resource.id for resource in self.choice.given)
        if is_stale:
            self._require_control(node)
            self._save(devices=tuple(dict.fromkeys((*self.goal.devices, *atoms))))
            if node and not self._stop_jobs_and_slurmd(node):
                return
        self._write_files(text, is_stale)
        self._save(devices=atoms)
        gres_edit = self._gres_edit(node, text, counts)
        prolog_edit = self._prolog_edit()
        is_out_of_service = self.goal.stopped or (node and GRES in node.purposes)
        if prolog_edit and is_pass and not (gres_edit or is_out_of_service):  # the pass has not caused this
            self.builder.warn(" ".join(prolog_edit))
        elif edits := [edit for edit in (gres_edit, prolog_edit) if edit]:
            self._wait_for_edits(edits)
            return
        self._return_to_service(node)

    def _node(self, is_stale: bool) -> SlurmNode | None:
        """Return the Slurm node, if any. Raises StepFailed if its slurmd would not read the file."""
        if not (is_stale or self.goal.stopped or is_known(self.observed.slurm)):
            return None  # nothing depends on slurmctld while the devices stay as they are
        node = self.observed.slurm.node
        if node and not (self.observed.has_slurm_conf or self.goal.leaving):
            raise StepFailed(
                f"There is no slurm.conf beside {self.goal.path}, so slurmd would not read that file. Set path to the "
                "gres.conf beside slurm.conf. Configless nodes are not supported.",
                retryable=False,
            )
        return node

    def _gres_edit(self, node: SlurmNode | None, text: str, counts: Counter[str]) -> _Edit | None:
        """Return the edit without which slurmd may not register with the new gres.conf."""
        is_foreign = self.goal.leaving and (files.gpu_lines(text) or self.observed.location.unread)
        if is_foreign:
            self.builder.advise("Slurm may still have this host's GPUs, from lines or a file that bcd does not manage.")
        if node is None:
            return None
        outdated = [gres for gres in self.observed.gres if not files.agrees(gres, counts)]
        if is_foreign or not outdated:
            return None
        gres = files.render_gres(counts)
        change = f"Set Gres={gres} for the node" if gres else "Remove the GPUs from the node's Gres"
        return _Edit(
            f"Slurm expects Gres={outdated[0] or '(null)'} on node {node.name}.",
            f"{change} in slurm.conf on the controller and all nodes, restart slurmctld, and run again.",
        )

    def _prolog_edit(self) -> _Edit | None:
        if self.observed.runs_prolog or not needs_prolog(self.choice, is_constrained=self.observed.is_constrained):
            return None
        return _Edit(
            NO_PROLOG,
            f"Set TaskProlog={beside(self.observed.path, files.PROLOG)} in slurm.conf on the controller and all nodes, "
            "or call it from your own TaskProlog. Then run scontrol reconfigure, and run again.",
        )

    def _return_to_service(self, node: SlurmNode | None) -> None:
        """Start slurmd and resume the node. A removal then ends with the state file."""
        # Its start check may have failed on a device that has returned since.
        has_failed = self.observed.slurmd == "failed" and node and self.choice.given
        if self.observed.is_paused:
            self.builder.add(remove(files.PAUSE, f"Let {SERVICE} start again"))
        if (self.goal.stopped or has_failed) and not self._start_slurmd(node):
            return
        if node and GRES in node.purposes:
            self.builder.add(*drain.plan(drain.Settings(drain.RESUMED, GRES), self.observed.slurm).steps)
        if self.goal.leaving and is_known(self.observed.slurm):
            self.builder.add(remove(SLURM_GRES, f"Remove {SLURM_GRES}"))

    def _save(self, **fields: Any) -> None:
        """Plan to update fields of the state file. Only a new claim counts as a change."""
        self.goal = self.goal._replace(**fields)
        if self.goal != self.saved:
            if set(self.goal.devices) == set(self.saved.devices if self.saved else ()):
                step = record(FILE.path, FILE.render(self.goal))._replace(mode=FILE.mode)
            else:
                step = FILE.write_step(self.goal, f"Reserve {len(self.goal.devices)} GPU device(s) for Slurm")
            self.builder.add(step)
        self.saved = self.goal

    def _require_control(self, node: SlurmNode | None) -> None:
        if self.observed.location.unwritable:
            raise StepFailed(f"Cannot write {self.goal.path}: {self.observed.location.unwritable}", retryable=False)
        if node and not self.observed.slurmd:
            raise StepFailed(
                f"Cannot restart slurmd for the new GPUs of node {node.name}: systemd does not run {SERVICE}.",
                retryable=False,
            )

    def _stop_jobs_and_slurmd(self, node: SlurmNode) -> bool:
        """Return whether the node is drained and has no jobs. Only a probe after the drain can show that.

        Both steps wait with the reload that follows, which would otherwise leave the node out of service.
        """
        if steps := drain.plan(drain.Settings(drain.DRAINING, GRES), self.observed.slurm).steps:
            disruption: Disruption = "service" if self.slurmd_runs else "none"
            self.builder.add(*(step._replace(disruption=disruption, reloads=True) for step in steps))
            return False
        if node.busy:
            self.builder.wait(
                "Busy",
                f"Slurm node {node.name} has jobs, so its GPUs stay as they are. It stays drained, so no new job "
                "starts. Run again when they have ended.",
            )
            return False
        self._save(stopped=self.goal.stopped or self.observed.time)
        if self.slurmd_runs:
            self.builder.add(control("stop", SERVICE, barrier=True)._replace(reloads=True))
            self.slurmd_runs = False
        return True

    def _write_files(self, text: str, is_stale: bool) -> None:
        builder = self.builder
        observed = self.observed
        given = self.choice.given
        path = self.goal.path
        if given:
            drop_in = files.render_drop_in(given, observed.smi)
            is_due = ensure_file(builder, files.DROP_IN, drop_in, observed.drop_in, schedules=(DAEMON_RELOAD,), why="")
        else:
            is_due = ensure_absent(builder, files.DROP_IN, observed.drop_in, schedules=(DAEMON_RELOAD,))
        # It is never removed, because slurm.conf may still name it. A block that stays is another node's, as is this.
        if not self.goal.leaving or (observed.prolog and not files.block_uuids(text)):
            prolog = files.render_prolog(given)
            ensure_file(builder, beside(path, files.PROLOG), prolog, observed.prolog, mode=0o755, why="")
        if is_stale and text:
            if observed.conf:
                step = write(path, text, f"Update {path}", mode=observed.conf.mode)
            else:
                step = write(path, text, f"Write {path}", mode=0o644)
            users = describe(_users(observed, self.choice).possible)
            builder.add(step._replace(warning=users and f"Slurm's jobs may share a GPU until this ends: {users}."))
        elif is_stale:
            ensure_absent(builder, path, observed.conf)
        if observed.systemd.running:
            plan_daemon_reload(builder, observed.systemd, (), is_due, self.history)

    def _wait_for_edits(self, edits: list[_Edit]) -> None:
        """A slurmd that a boot starts would register as invalid, and slurmctld would take the drain over."""
        if self.goal.stopped and not self.observed.is_paused:
            self.builder.add(write(files.PAUSE, files.PAUSE_TEXT, f"Keep {SERVICE} from starting at boot"))
        lines = [edit.problem for edit in edits]
        if self.goal.stopped:
            lines.append("The node stays drained, with slurmd stopped.")
        self.builder.wait_for_slurm_conf("\n".join((*lines, *(edit.fix for edit in edits))))

    def _start_slurmd(self, node: SlurmNode | None) -> bool:
        """Return whether slurmd has registered since it was stopped."""
        if not self.slurmd_runs:
            effects = []
            if node:
                query = command_line(self.observed.slurm.clients.show_node(node.name))
                started = node._replace(slurmd_started=self.observed.time)
                effects.append(Effect("answers", query, render_node(started)))
            self.builder.add(control("start", SERVICE, barrier=True, settle=REGISTER_SECONDS, effects=tuple(effects)))
            return False
        if node and (node.slurmd_started < self.goal.stopped or "INVALID_REG" in node.state):
            self.builder.wait(
                "NotReady",
                f"slurmd has not registered node {node.name} with its new GPUs.\nCheck that this machine's "
                "slurm.conf has the same Gres as slurmctld's, and see journalctl -u slurmd.",
            )
            return False
        self._save(stopped=0)
        return True


UNIT = Unit(NAME, (), check, probe, plan, lambda _observed, _history: Plan(), recorded=False, guard=guard_services)
