# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Run the shipped rollout, reboot and reset over model machines, and check the invariants after every operation.

`Run` stands in for Ansible only: it calls the steps in the order of playbooks/plays/maintenance.yml, and decides
nothing. Time is virtual, and one host runs at a time, so every run is deterministic.
"""

from __future__ import annotations

import heapq
import json
import threading
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from itertools import count
from pathlib import Path
from typing import Any, NamedTuple

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import lease
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.model import Kind, Tenant
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.rollout import planning, turn
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.rollout.budget import allowed_hosts, parse_limit
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.rollout.keeper import RENEWAL_SECONDS
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.rollout.ledger import Ledger
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.rollout.operations import Operations
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.rollout.options import Options
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.rollout.run import conclude, wave_hosts
from tests.unit.rollout.machine import DRIVER, NEW, Machine, Result, host_side

NEW_DRIVER = {DRIVER: {"version": NEW}}
SYSCTL = {"sysctl": {"vm.swappiness": 10}}
TASKS = {"drain_tasks": "drain.yml", "verify_tasks": "verify.yml", "resume_tasks": "resume.yml"}
UNREACHABLE = {"unreachable": True, "msg": "No route to host."}
FAILURE = {"failed": True, "msg": "The module broke down."}
TIMEOUTS = {"drain_timeout": 10, "slurm_timeout": 40, "job_timeout": 40, "ready_timeout": 10}
LONGEST_RUN = 5000  # seconds


class Killed(BaseException):
    """ansible-playbook has been killed."""


class Dropped(Exception):
    """Ansible has dropped the host from the play."""


class Operation(NamedTuple):
    """`name` is a module with its state, such as "kube_node drained", or a task file. `number` counts by host."""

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


class Clock:
    """Virtual time. Each worker is a thread, and runs only when all others sleep until later."""

    def __init__(self) -> None:
        self.now, self._order = 0.0, count()
        self._sleepers: list[tuple[float, int, threading.Semaphore]] = []

    def sleep(self, seconds: float) -> None:
        if not self._sleepers or self._sleepers[0][0] > self.now + seconds:
            self.now += seconds
            return
        baton = self._enter(seconds)
        self._hand_over()
        baton.acquire()

    def _enter(self, seconds: float) -> threading.Semaphore:
        baton = threading.Semaphore(0)
        heapq.heappush(self._sleepers, (self.now + seconds, next(self._order), baton))
        return baton

    def _hand_over(self) -> None:
        if self._sleepers:
            self.now, _order, baton = heapq.heappop(self._sleepers)
            baton.release()

    def together(self, workers: Sequence[Callable[[], Any]]) -> None:
        """Return when all workers have ended, and raise the first error of any."""
        errors: list[BaseException] = []
        caller, left = threading.Semaphore(0), [*workers]

        def work(worker: Callable[[], Any], baton: threading.Semaphore) -> None:
            baton.acquire()
            try:
                worker()
            except BaseException as error:  # noqa: BLE001 - raised in the caller
                errors.append(error)
            left.remove(worker)
            self._hand_over() if left else caller.release()

        for worker in workers:
            threading.Thread(target=work, args=(worker, self._enter(0)), daemon=True).start()
        self._hand_over()
        caller.acquire()
        if errors:
            raise next((error for error in errors if not isinstance(error, Killed)), errors[0])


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
        with host_side(lambda: self.current):
            runs[0].play() if len(runs) == 1 else self.clock.together([run.play for run in runs])
        return runs

    def let_leases_expire(self) -> None:
        self.clock.sleep(lease.SECONDS)

    def enter(self, machine: Machine, run: Run) -> None:
        self.current, machine.run, machine.disk.unix = machine, run, int(self.clock.now)


def _copy_traits(traits: Mapping[str, Any]) -> Result:
    return {name: value.copy() if isinstance(value, (list, dict)) else value for name, value in traits.items()}


class Run:
    """One ansible-playbook. `limit` are its hosts, `delay` the seconds before it starts, and `given` its options."""

    def __init__(
        self,
        fleet: Fleet,
        playbook: Any = "rollout",
        *,
        section: Result = NEW_DRIVER,
        hook: Hook = lambda _operation, perform: perform(),
        forks: int = 1,
        limit: Iterable[str] = (),
        delay: float = 0,
        argv: Sequence[str] = (),
        **given: Any,
    ) -> None:
        self.fleet, self.hook, self.forks, self.delay, self.argv = fleet, hook, forks, delay, argv
        self.hosts, self.id = list(limit or fleet.machines), f"run-{len(fleet.runs)}"
        fleet.runs.append(self)
        self.section = section if playbook == "rollout" else {}
        only = None if given.get("remove_units") else list(self.section)
        derived = {"units": tuple(self.section), "only": only, "settings": self.section}
        self.options = Options(playbook=playbook, has_section=bool(self.section), **{**TIMEOUTS, **derived, **given})
        tests = ["gpus"] * self.options.verify_gpus + ["tasks"] * bool(self.options.verify_tasks)
        self.checks = ["health", *(["reapply", "plan"] if playbook == "reboot" else tests)]
        self.ledger = Ledger(fleet.folder / "-".join((self.id, str(next(_LEDGERS)))))
        self.in_play = set(self.hosts)
        self.log: list[Operation] = []
        self.by_host: dict[str, list[str]] = {name: [] for name in fleet.machines}
        self.said: list[str] = []
        self.kept: dict[str, float] = {}  # host -> the last renewal of its lease
        self.displaced: set[str] = set()
        self.was_busy: set[str] = set()
        self.is_killed = False
        self.plan: Result = {}
        self.end: Result = {}
        self.started = fleet.clock.now

    @property
    def stats(self) -> Result:
        return self.end["stats"]

    @property
    def text(self) -> str:
        return "\n".join(self.end["lines"])

    def time_of(self, host: str, name: str) -> float:
        return next(it.time for it in self.log if (it.machine.name, it.name) == (host, name))

    # Ansible's part

    def play(self) -> None:
        self.sleep(self.delay)
        with suppress(Killed):
            if self._plan():
                queue = wave_hosts(self.ledger)
                forks = [lambda: self._fork(queue) for _fork in range(self.forks)]
                self.fleet.clock.together(forks) if self.forks > 1 else self._fork(queue)
                self.end = conclude(self.ledger, "", self.argv)
                for host in self.end["unmark"]:
                    HostLink(self, host).module("rollout_state", {"state": "unplanned"})
                self.ledger.write("dismissed", "", True)
                self._tend_leases()
                self._check_summary()
        self.ledger.clear()

    def _plan(self) -> bool:
        pools, entries = {self.fleet[host].pool for host in self.hosts}, []
        for host in (*self.hosts, *(it.name for it in self.fleet.machines.values() if it.name not in self.hosts)):
            ops, place = Operations(HostLink(self, host), []), {"bcd_pool": self.fleet[host].pool}
            if host in self.hosts:
                probed = planning.first_probe(ops, not self.options.dry_run, health=self.options.playbook == "reset")
                entries.append(planning.assess_host(ops, host, probed, place, self.options))
            elif place["bcd_pool"] in pools:
                entries.append(planning.outside_entry(host, planning.first_probe(ops, True), place, self.options))
        for entry in entries:
            self.ledger.write("entry", entry.state.host, entry)
        entries = [turn.entry_of(self.ledger, entry.state.host) for entry in entries]
        self.plan, planned = planning.plan_run(self.options.playbook, entries)
        if self.plan["problems"]:
            return False
        self.ledger.write("plan", "", {**self.plan, "in_play": self.hosts, "lease": self.lease()})
        for pool in planned:
            self.ledger.write("pool", pool.name, vars(pool))
        anchors = [] if self.plan["dry"] else [host for pool in planned for host in pool.anchors]
        for host in anchors:
            if turn.take_lease(self.ledger, HostLink(self, host), host):
                self.kept[host] = self.clock()
        for host in (host for pool in planned if anchors for host in (*pool.marked, *pool.outside)):
            turn.mark(self.ledger, HostLink(self, host), host)
        return True

    def _fork(self, queue: list[str]) -> None:
        while queue:
            host = queue.pop(0)
            try:
                self._host_tasks(host)
            except Dropped:
                self.in_play.remove(host)

    def _host_tasks(self, host: str) -> None:
        link, error, calls = HostLink(self, host), "", count()
        while host in self.in_play and turn.has_work(self.ledger, host):
            own = turn.Turn(self.ledger, link, host, self.options, lambda: self.kept.update({host: self.clock()}))
            step = own.advance(error, set(self.in_play))
            error = link.tasks(step.file) if step.file else ""
            for other in step.visits:
                turn.visit(self.ledger, HostLink(self, other), other)
            self.sleep(0)
            assert next(calls) < 50, "the turn does not end"

    def clock(self) -> float:
        return self.fleet.clock.now

    def sleep(self, seconds: float) -> None:
        end = self.clock() + seconds
        while True:
            self.fleet.clock.sleep(min(RENEWAL_SECONDS, max(0, end - self.clock())))
            assert self.clock() - self.started < LONGEST_RUN, "the run does not end"
            if self.is_killed:
                raise Killed
            self._tend_leases(only_due=True)
            if self.clock() >= end:
                return

    def _tend_leases(self, only_due: bool = False) -> None:
        """Do what the keeper of each lease does."""
        for host, renewed in list(self.kept.items()):
            if only_due and self.clock() - renewed < RENEWAL_SECONDS:
                continue
            is_over = self.ledger.read("dismissed", host) or self.ledger.read("dismissed")
            if not self.fleet[host].is_down:
                self.fleet.enter(self.fleet[host], self)
                self.fleet[host].maintenance(False, **self.lease(), lease="release" if is_over else "hold")
            self.kept.pop(host) if is_over else self.kept.update({host: self.clock()})

    def lease(self) -> Result:
        return {"run": self.id, "holder": f"{self.options.playbook} by {self.id}"}

    def operate(self, host: str, name: str, options: Mapping[str, Any], perform: Callable[[Machine], Result]) -> Result:
        machine = self.fleet[host]
        operation = Operation(machine, name, len(self.by_host[host]), options, self.clock())
        assert operation.number < 1000, "the run does not end"
        assert host not in self.displaced or name == "probe", f"{name} on {host}, which another run has"
        self.log.append(operation)
        self.by_host[host].append(name)
        before = self._unavailable(machine.pool)

        def performed() -> Result:
            self.fleet.enter(machine, self)
            was_closed = not machine.is_unavailable
            result = UNREACHABLE if machine.is_down else json.loads(json.dumps(perform(machine)))
            if was_closed and machine.is_unavailable:
                self._check_budget(machine, before)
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
        assert not (is_exposed and self.options.kubernetes != "ignore"), f"{host} is in service unverified after {name}"
        return result

    # The invariants

    def _unavailable(self, pool: str) -> list[str]:
        return self.fleet.having(pool=pool, is_unavailable=True)

    def _check_budget(self, machine: Machine, before: list[str]) -> None:
        """A host that has failed is taken out of service whatever the budget."""
        budget = allowed_hosts(parse_limit(self.options.max_unavailable), len(self.fleet.having(pool=machine.pool)))
        away = {*self._unavailable(machine.pool), machine.name}
        self.fleet.most_unavailable = max(self.fleet.most_unavailable, len(away))
        assert len(away) <= budget or machine.phase == "failed", f"{machine.name} exceeds the budget, after {before}"

    def disrupts(self, machine: Machine, operation: str) -> None:
        """Nothing may be on the host but what came after a probe right before. A pass may record its phase between."""
        earlier = [name for name in self.by_host[machine.name][:-1] if name != "rollout_state applying"]
        assert (earlier if operation == "section" else self.by_host[machine.name][:-1])[-1] == "probe"
        ended = [it.name for it in machine.tenants if it in machine.seen and it.kind is not Kind.KUBERNETES_HOLD]
        assert not ended or self.options.with_holds or self.options.ignore_processes, f"{operation} ended {ended}"
        assert machine.name in self.kept, f"{operation} without keeping the lease"
        if self.options.kubernetes != "ignore":
            assert not machine.takes_work or machine.name in self.fleet.reopened, f"{operation} in service"
        self._check_budget(machine, self._unavailable(machine.pool))

    def meets_unit_guard(self, machine: Machine, tenants: list[Tenant]) -> None:
        seen = [it.name for it in tenants if it in machine.seen]
        assert not seen or machine.name in self.was_busy, f"a pass began under {seen}"
        self.was_busy.add(machine.name)

    def _check_summary(self) -> None:
        for host in (*self.stats.get("changed", ()), *self.stats.get("proved", ()), *self.stats.get("reset", ())):
            assert not self.fleet[host].unchecked, f"{host} is reported as verified"
        assert any(line.startswith("Next: ") for line in self.end["lines"])


_LEDGERS = count()


class HostLink:
    """The `Link` of operations.py."""

    def __init__(self, run: Run, host: str) -> None:
        self.run, self.host, self.pool = run, host, run.fleet[host].pool
        self.clock, self.sleep = run.clock, run.sleep

    def module(self, name: str, options: Mapping[str, Any], check: bool = False) -> Result:
        if name == "_maintenance":
            label = next(key for key in ("probe", "unverified", "driver", "applied", "lease") if key in options)
            given = {**self.run.lease(), **options}
            return self.run.operate(self.host, label, options, lambda it: _failing(it.maintenance(check, **given)))
        label = f"{name} {options.get('state', '')}".strip()
        return self.run.operate(self.host, label, options, lambda it: getattr(it, name)(check, **options))

    def section(self, options: Mapping[str, Any], plan: bool = False) -> Result:
        given = {"units": self.run.section, **options}
        if self.run.options.playbook == "reboot":
            given["units"] = self.run.fleet[self.host].applied
        return self.run.operate(
            self.host, "plan" if plan else "pass", options, lambda it: it.converge(plan=plan, **given)
        )

    def reboot(self, message: str, timeout: int) -> Result:
        return self.run.operate(self.host, "reboot", {}, Machine.reboot)

    def tasks(self, file: str) -> str:
        """Run a task file as the playbook does, and return its error. Raises Dropped."""

        def perform(machine: Machine) -> Result:
            machine.unchecked -= {"tasks"} if file == TASKS["verify_tasks"] else set()
            return {"changed": True}

        result = self.run.operate(self.host, file, {}, perform)
        if result.get("unreachable"):
            raise Dropped
        return str(result.get("msg", ""))

    def stop_pool(self, reason: str) -> None:
        with self.run.ledger.editing(self.pool) as pool:
            pool.stop(self.host, reason)

    def pool_stopped(self) -> str:
        return str(self.run.ledger.pool(self.pool).stopped)

    def say(self, line: str, prints: bool = True) -> None:
        self.run.said += [f"{self.host}: {line}"] * prints


def _failing(result: Result) -> Result:
    """A module fails if its result has `msg`."""
    return {**result, "failed": True} if "msg" in result else result
