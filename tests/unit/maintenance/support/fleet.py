# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Run the shipped rollout, reboot and reset over model machines, and check the invariants after every operation.

`Run` stands in for Ansible only: it calls the action's steps in the order of playbooks/plays/maintenance.yml, and
decides nothing. Time is virtual, and one host runs at a time, so every run is deterministic.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from itertools import count
from pathlib import Path
from typing import Any, NamedTuple

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import lease
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.model import Kind, Tenant
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.budget import (
    allowed_hosts,
    parse_limit,
)
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.run.keeper import Keeper
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.run.ledger import Ledger
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.run.plays import (
    batch_sizes,
    choose_other_hosts,
    has_work,
    last_hosts,
    wave_hosts,
)
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.roles.names import SETTABLE
from tests.unit.maintenance.support.clock import Clock, Killed
from tests.unit.maintenance.support.controller import Action, controller_side
from tests.unit.maintenance.support.machine import DRIVER, NEW, Machine, Result, host_side
from tests.unit.maintenance.support.memory_folder import MemoryFolder

NEW_DRIVER = {DRIVER: {"version": NEW}}
SYSCTL = {"sysctl": {"vm.swappiness": 10}}
TASKS = {"drain_tasks": "drain.yml", "verify_tasks": "verify.yml", "resume_tasks": "resume.yml"}
UNREACHABLE = {"unreachable": True, "msg": "No route to host."}
FAILURE = {"failed": True, "msg": "The module broke down."}
TIMEOUTS = {"drain_timeout": 10, "slurm_timeout": 40, "job_timeout": 40, "ready_timeout": 10}
KEEPER_POLL = 5  # seconds at most between two polls of the keepers
LONGEST_RUN = 5000  # seconds


class Dropped(Exception):
    """Ansible has dropped the host from the play."""


class Operation(NamedTuple):
    """`name` is a request, a task file, or a module with its state ("kube_node drained"). `number` is per host."""

    machine: Machine
    name: str
    number: int
    options: Mapping[str, Any]
    time: float


# It is called in place of an operation, with a function that performs it.
Hook = Callable[[Operation, Callable[[], Result]], Result]


def at(name: str, event: Callable[[Machine], Any], host: str = "a0", nth: int = 1, after: bool = False) -> Hook:
    """Return a hook that lets something happen at an operation. A dictionary from the event replaces its result."""
    seen = count(1)

    def hook(operation: Operation, perform: Callable[[], Result]) -> Result:
        if (operation.machine.name, operation.name) != (host, name) or next(seen) != nth:
            return perform()
        result = perform() if after else None
        replaced = event(operation.machine)
        return replaced if isinstance(replaced, dict) else result or perform()

    return hook


def both(first: Hook, second: Hook) -> Hook:
    return lambda operation, perform: first(operation, lambda: second(operation, perform))


def change(**fields: Any) -> Callable[[Machine], None]:
    return lambda machine: vars(machine).update(fields)


def kill(_machine: Machine) -> None:
    raise Killed


class Fleet:
    """Machines by name. `pools` gives the size of each pool, and `traits` are fields of every machine."""

    def __init__(self, folder: Path, pools: int | Mapping[str, int] = 2, **traits: Any) -> None:
        sizes = {"a": pools} if isinstance(pools, int) else pools
        names = [(f"{pool}{number}", pool) for pool, size in sizes.items() for number in range(size)]
        self.machines = {name: Machine(name, pool, **_copy_traits(traits)) for name, pool in names}
        self.folder, self.clock, self.boot_seconds = folder, Clock(), 1.0
        self.current = next(iter(self.machines.values()))
        self.runs: list[Run] = []
        self.reopened: set[str] = set()  # the hosts that someone else has put into service
        self.most_unavailable = 0

    def __getitem__(self, name: str) -> Machine:
        return self.machines[name]

    def having(self, **fields: Any) -> list[str]:
        return [it.name for it in self.machines.values() if all(getattr(it, key) == fields[key] for key in fields)]

    def run(self, playbook: str = "rollout", **given: Any) -> Run:
        """Run a playbook to its end, or until it is killed."""
        [run] = self.run_together(Run(self, playbook, **given))
        return run

    def run_together(self, *runs: Run) -> Sequence[Run]:
        with host_side(lambda: self.current), controller_side(self.clock):
            runs[0].play() if len(runs) == 1 else self.clock.together([run.play for run in runs])
        return runs

    def let_leases_expire(self) -> None:
        self.clock.sleep(lease.SECONDS)

    def enter(self, machine: Machine, run: Run) -> None:
        self.current, machine.run, machine.disk.unix = machine, run, int(self.clock.now)


def _copy_traits(traits: Mapping[str, Any]) -> Result:
    return {name: value.copy() if isinstance(value, (list, dict)) else value for name, value in traits.items()}


class Run:
    """One ansible-playbook. `limit` are its hosts, `delay` the seconds before it starts, and `check` is --check.

    `given` are its variables, with or without their prefix, such as bcd_rollout_. Without `argv` it is an AWX job.
    Afterwards, `error` is the message of a failed planning, and `end` is the result of the step summarize.
    """

    def __init__(
        self,
        fleet: Fleet,
        playbook: Any = "rollout",
        *,
        section: Result | None = NEW_DRIVER,
        hook: Hook = lambda _operation, perform: perform(),
        forks: int = 1,
        limit: Iterable[str] = (),
        delay: float = 0,
        argv: Sequence[str] = (),
        check: bool = False,
        **given: Any,
    ) -> None:
        self.fleet, self.hook, self.forks, self.delay, self.argv = fleet, hook, forks, delay, argv
        self.hosts, self.id = list(limit or fleet.machines), f"run-{len(fleet.runs)}"
        fleet.runs.append(self)
        self.typed_playbook = playbook
        self.playbook = "reboot" if playbook == "patch" else playbook
        self.check, self.given = check, given
        self.variables = self._variables(section)
        self.tokens = (f"{self.id}-{number}" for number in count())
        self.ledger = Ledger(MemoryFolder())
        self.in_play = set(self.hosts)
        self.log: list[Operation] = []
        self.by_host: dict[str, list[str]] = {name: [] for name in fleet.machines}
        self.said: list[str] = []
        self.keepers: dict[str, Keeper] = {}
        self.is_keeper = False  # whether a keeper makes the current call
        self.changed: set[str] = set()  # the hosts with a task that reported a change
        self.error = ""
        self.last_hosts: list[str] = []
        self.displaced: set[str] = set()
        self.was_busy: set[str] = set()
        self.is_killed = False
        self.plan: Result = {}
        self.end: Result = {}
        self.last_screen = ""  # the summary as a person gets it
        self.started = fleet.clock.now

    @property
    def stats(self) -> Result:
        return self.end["ansible_stats"]["data"][f"bcd_{self.typed_playbook}"]

    @property
    def text(self) -> str:
        return "\n".join(self.end["lines"])

    def time_of(self, host: str, name: str) -> float:
        return next(it.time for it in self.log if (it.machine.name, it.name) == (host, name))

    # Ansible's part

    def _variables(self, section: Result | None) -> Result:
        variables = {
            "bcd_playbook": self.typed_playbook,
            "ansible_play_hosts_all": self.hosts,
            "groups": {"all": list(self.fleet.machines)},
            "hostvars": {it.name: {"bcd_pool": it.pool} for it in self.fleet.machines.values()},
        }
        if not self.argv:
            variables["awx_job_id"] = self.id
        if self.playbook == "rollout" and section is not None:
            variables["bcd_converge_units"] = section
        for name, value in {**TIMEOUTS, **self.given}.items():
            variable = name if name.startswith("bcd_") else f"bcd_{self.playbook}_{name}"
            assert variable in SETTABLE, variable
            variables[variable] = value
            if name.endswith("_tasks"):
                (self.fleet.folder / value).touch()
                variables[variable] = str(self.fleet.folder / value)
        return variables

    def _task(self, step: str, on: str = "", registered: Result | None = None, **arguments: Any) -> Result:
        """Run a step as a task of the host `on`, or else of the first host."""
        on = on or self.hosts[0]
        variables = {
            **self.variables,
            **self.variables["hostvars"][on],
            "inventory_hostname": on,
            "ansible_play_hosts": [host for host in self.hosts if host in self.in_play],
            "bcd_step": registered,
        }
        result = Action(self).run_step({"step": step, **arguments}, variables)
        if result["changed"]:
            self.changed.add(on)
        return result

    def play(self) -> None:
        self.sleep(self.delay)
        with suppress(Killed):
            self._plan_waves()
            if not self.error:
                self._run_waves()
                self._report_results()

    def _plan_waves(self) -> None:
        for host in self.hosts:
            self._task("assess", host)
        named = self.given["bcd_hosts"].split(",") if "bcd_hosts" in self.given else list(self.fleet.machines)
        variables = {**self.variables, "ansible_play_hosts": self.hosts}
        for host in choose_other_hosts(self.ledger, variables, named) or self.hosts[:1]:
            self._task("probe", host=host)
        self.plan = self._task("plan")
        if self.plan.get("failed"):
            self.error = self.plan["msg"]
            return
        for host in self.plan["lease_hosts"]:
            self._task("lease", host=host)
        if self.plan["lease_hosts"] and self.playbook == "rollout":
            for host in self.hosts:
                self._task("mark", host)
            for host in self.plan["outside"]:
                self._task("mark", host=host)

    def _run_waves(self) -> None:
        queue = wave_hosts(self.ledger)
        for size in batch_sizes(self.ledger)[:-1]:
            self._run_batch(queue[:size])
            del queue[:size]
        self._run_batch(queue)

    def _run_batch(self, queue: list[str]) -> None:
        if self.forks == 1:
            self._fork(queue)
        else:
            self.fleet.clock.together([lambda: self._fork(queue) for _fork in range(self.forks)])

    def _report_results(self) -> None:
        self.last_hosts = last_hosts(self.ledger)
        self.end = self._task("summarize")
        for host in self.end["unmark"]:
            self._task("unmark", host=host)
        if not self.end["is_closed"]:
            self._task("close", lines=self.end["lines"])
        assert not self.keepers, "a keeper outlives the run"
        self._check_summary()

    def _fork(self, queue: list[str]) -> None:
        while queue:
            host = queue.pop(0)
            try:
                self._host_tasks(host)
            except Dropped:
                self.in_play.remove(host)

    def _host_tasks(self, host: str) -> None:
        step, error, calls = {}, {}, count()
        while host in self.in_play and has_work(self.ledger, host):
            step = self._task("maintain", host, step, error=error)
            for other in step["rechecks"]:
                self._task("recheck", host, host=other)
            if step["file"] and (message := self._task_file(host, Path(step["file"]).name)):
                error = {"call": step["call"], "message": message}
            self.sleep(0)
            assert next(calls) < 50, "the maintenance does not end"

    def _task_file(self, host: str, file: str) -> str:
        """Run one of the user's task files, and return its error. Raises Dropped."""

        def perform(machine: Machine) -> Result:
            if file == TASKS["verify_tasks"]:
                machine.unchecked.discard("tasks")
            return {"changed": True}

        result = self.operate(host, file, {}, perform)
        if result.get("unreachable"):
            raise Dropped
        return str(result.get("msg", ""))

    def clock(self) -> float:
        return self.fleet.clock.now

    def sleep(self, seconds: float) -> None:
        end = self.clock() + seconds
        while True:
            self.fleet.clock.sleep(min(KEEPER_POLL, max(0, end - self.clock())))
            assert self.clock() - self.started < LONGEST_RUN, "the run does not end"
            if self.is_killed:
                raise Killed
            self._poll_keepers()
            if self.clock() >= end:
                return

    def _poll_keepers(self) -> None:
        self.is_keeper = True
        self.keepers = {host: keeper for host, keeper in self.keepers.items() if keeper.poll()}
        self.is_keeper = False

    def _perform(self, machine: Machine, perform: Callable[[Machine], Result]) -> Result:
        self.fleet.enter(machine, self)
        return UNREACHABLE if machine.is_down else json.loads(json.dumps(perform(machine)))

    def operate(self, host: str, name: str, options: Mapping[str, Any], perform: Callable[[Machine], Result]) -> Result:
        """Perform an operation. Those of the keepers bypass the log and the hook."""
        machine = self.fleet[host]
        if self.is_keeper:
            return self._perform(machine, perform)
        operation = Operation(machine, name, len(self.by_host[host]), options, self.clock())
        assert operation.number < 1000, "the run does not end"
        assert host not in self.displaced or name == "probe", f"{name} on {host}, which another run has"
        self.log.append(operation)
        self.by_host[host].append(name)

        def performed() -> Result:
            was_available = not machine.is_unavailable
            result = self._perform(machine, perform)
            if was_available and machine.is_unavailable:
                self._check_budget(machine)
            return result

        self.fleet.enter(machine, self)
        try:
            result = self.hook(operation, performed)
        except Killed:
            self.is_killed = True
            raise
        if result.get("other_run") and options.get("lease") == "hold":
            self.displaced.add(host)
        is_exposed = machine.unchecked and machine.takes_work and host not in self.fleet.reopened
        assert not (is_exposed and self.cordons), f"{host} is in service unverified after {name}"
        return result

    # The invariants

    @property
    def cordons(self) -> bool:
        return self.given.get("kubernetes") != "ignore" and self.given.get("cordon", True)

    @property
    def checks(self) -> set[str]:
        """The checks that a disrupted host must pass."""
        if self.playbook == "reboot":
            return {"health", "reapply", "plan"}
        wanted = {"health": True, "gpus": self.given.get("verify_gpus", True), "tasks": "verify_tasks" in self.given}
        return {name for name, is_wanted in wanted.items() if is_wanted}

    def _check_budget(self, machine: Machine) -> None:
        """A host that has failed is taken out of service whatever the budget."""
        limit = parse_limit(self.given.get("max_unavailable", 1))
        budget = allowed_hosts(limit, len(self.fleet.having(pool=machine.pool)))
        unavailable = {*self.fleet.having(pool=machine.pool, is_unavailable=True), machine.name}
        if self.given.get("skip_drained") is False:  # the administrator has drained those for this run
            unavailable -= set(self.fleet.having(drained_by="others"))
        self.fleet.most_unavailable = max(self.fleet.most_unavailable, len(unavailable))
        assert len(unavailable) <= budget or machine.phase == "failed", f"{unavailable} exceed the budget"

    def disrupts(self, machine: Machine, operation: str) -> None:
        """Nothing may be on the host but what came after a probe right before. A pass may record its phase between."""
        earlier = [name for name in self.by_host[machine.name][:-1] if name != "rollout_state applying"]
        assert (earlier if operation == "section" else self.by_host[machine.name][:-1])[-1] == "probe"
        ended = [it.name for it in machine.tenants if it in machine.seen and it.kind is not Kind.KUBERNETES_HOLD]
        is_waived = self.given.get("with_holds") or self.given.get("ignore_processes")
        assert not ended or is_waived, f"{operation} ended {ended}"
        assert machine.name in self.keepers, f"{operation} without keeping the lease"
        if self.cordons:
            assert not machine.takes_work or machine.name in self.fleet.reopened, f"{operation} in service"
        self._check_budget(machine)

    def meets_unit_guard(self, machine: Machine, tenants: list[Tenant]) -> None:
        seen = [it.name for it in tenants if it in machine.seen]
        assert not seen or machine.name in self.was_busy, f"a pass began under {seen}"
        self.was_busy.add(machine.name)

    def _check_summary(self) -> None:
        for host in (*self.stats.get("changed", ()), *self.stats.get("proved", ()), *self.stats.get("reset", ())):
            assert not self.fleet[host].unchecked, f"{host} is reported as verified"
        assert self.stats["reasons"].keys() == {*self.stats["left_out"], *self.stats["failed"]}
        assert any(line.startswith("Next: ") for line in self.end["lines"])
