# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A pool that lives through some months. Jobs, faults and repairs begin and end at midnight."""

from __future__ import annotations

import time
from contextlib import ExitStack, contextmanager
from math import inf
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory
from types import SimpleNamespace

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import host as machine
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.program.request import result_of
from tests.unit.lived_in.administrator import SECTION_OPTIONS, connect
from tests.unit.lived_in.control_nodes import run_ansible_on
from tests.unit.lived_in.playbooks import Site
from tests.unit.lived_in.system_update import NEW_KERNEL, publish_updates
from tests.unit.maintenance.support.controller import controller_side

from .advice import Operator
from .dates import DAY, HOUR, stamp, start_of
from .hosts import KERNEL_MONTH, KINDS, SMALL_WORLDS, release_of
from .judge import Judge
from .runs import TimerRun, read_recipe
from .speed import speed_up
from .timers import PatchTimer, ResetTimer


def open_pool(kind, size, faults, seed, write=print):
    """Yield a pool that will have those of the faults that apply to its kind. `write` gets its log."""
    return _open([KINDS[kind]] * size, faults, seed, write)


@contextmanager
def open_small_world(world, faults, seed, write=print):
    """Yield one of `SMALL_WORLDS`, with the manual's budget for its size, and an operator who follows the advice."""
    with _open(SMALL_WORLDS[world], faults, seed, write) as pool:
        pool.set_budget(2)
        pool.operator = Operator(pool)
        yield pool


@contextmanager
def _open(classes, faults, seed, write):
    with ExitStack() as stack:
        folder = Path(stack.enter_context(TemporaryDirectory()))
        stack.callback(time.tzset)
        monkeypatch = stack.enter_context(pytest.MonkeyPatch.context())
        monkeypatch.setenv("TZ", "UTC")
        time.tzset()
        speed_up(monkeypatch)
        hosts = {}
        for number, build in enumerate(classes, 1):
            name = f"node-{number:02}"
            (folder / name).mkdir()
            hosts[name] = build(folder / name, stack)
            hosts[name].join(name)
            if build.runs_ansible:
                run_ansible_on(hosts[name], monkeypatch)
        pool = Pool(hosts, [fault for fault in faults if classes[0].kind in fault.kinds], seed, write)
        connect(monkeypatch, pool.host)
        monkeypatch.setattr(machine, "open_machine", lambda: pool.host)
        stack.enter_context(controller_side(pool.clock))
        yield pool


class Pool(Site):
    """`host` is the one on which the current operation runs."""

    def __init__(self, hosts, faults, seed, write):
        modules = SimpleNamespace(module=lambda name, check, **params: result_of(name, params, check))
        super().__init__(next(iter(hosts.values())), modules, folder=None)
        self.hosts, self.faults, self.seed, self.write = hosts, faults, seed, write
        self.machines = {name: SimpleNamespace(name=name, pool="gpus") for name in hosts}
        self.recipe = read_recipe(has_scheduler=self.host.has_scheduler)
        self.budget = len(hosts) * int(self.recipe["bcd_reset_max_unavailable"].removesuffix("%")) // 100
        self.month = 0
        self.newest_kernel = NEW_KERNEL
        self.active_faults = []
        self.out_since = {}
        self.judge = Judge(self)
        self.operator = None
        self.timers = PatchTimer(self), ResetTimer(self)

    def log(self, text):
        self.write(f"--- {stamp(self.clock.now)} {text}")

    def select(self, name):
        self.host = self.hosts[name]
        self.host.unix = int(self.clock.now)
        return self.host

    def random(self, subject):
        """Return today's dice for a subject. They do not depend on what bcd has done so far."""
        return Random(f"{self.seed} {int(self.clock.now // DAY)} {subject}")

    def shuffled(self):
        """Return the hosts that a fault may strike. Without the one that runs Ansible, there would be no run."""
        hosts = [host for host in self.hosts.values() if not host.runs_ansible]
        return self.random("faults").sample(hosts, len(hosts))

    def publish(self, release):
        for host in self.hosts.values():
            host.apt.offer([release])

    def set_budget(self, hosts):
        self.budget = hosts
        self.recipe.update(bcd_patch_max_unavailable=hosts, bcd_reset_max_unavailable=hosts)

    def become_whole_cluster(self):
        """The inventory begins with the control nodes, and its last host boots in 15 minutes."""
        hosts = list(self.hosts.values())
        for host in hosts[: self.host.control_nodes]:
            host.become_control_node()
        hosts[-1].boot_seconds = 15 * 60

    def hold_drivers(self):
        """Converge each host's own branch with `hold: true`, as the README does."""
        for name in self.hosts:
            units = {"nvidia-driver": {"branch": str(self.select(name).machine.branch), "hold": True}}
            result = result_of("host_section", {**SECTION_OPTIONS, "units": units}, False)
            assert result["section"]["state"] == "CONVERGED", result

    def run_by_hand(self, playbook, **given):
        run = TimerRun(self, playbook, **given)
        run.play()
        self.log(f"{playbook} by hand\n{run.printed.strip()}")
        self._note_outages()
        return run

    def live_month(self, *, skips_hours=True):
        self.month += 1
        self.publish(release_of(self.month))
        if self.month == KERNEL_MONTH:
            for host in self.hosts.values():
                publish_updates(host)
        for hour in range(start_of(self.month), start_of(self.month + 1), HOUR):
            self.clock.now = max(self.clock.now, hour)
            if hour % DAY == 0:
                self._begin_day(hour)
            for timer in self.timers:
                if timer.is_due() or not skips_hours:
                    self._run_timer(timer)
            if self.operator and hour % DAY == 10 * HOUR:
                self.operator.work()
            self.judge.end_hour()
        self.judge.end_month()

    def _begin_day(self, now):
        for name in self.hosts:
            self._book(self.select(name), now)
            self.host.asked.clear()
            self.host.calls.clear()
        for fault in self.faults:
            if fault.begins == now:
                fault.begin(self)
                self.active_faults.append(fault)
                self.log(f"{fault} begins")
        for fault in self.active_faults:
            fault.begin_day(self)
        self._end_faults()
        if self.active_faults:
            self.judge.faulty_months.add(self.month)
        self._note_outages()

    def _book(self, host, now):
        """A booking or a gap lasts one to four days. A job that follows another keeps its process."""
        if now < host.booked_until:
            return
        random = self.random(host.name)
        is_wanted = not host.is_out and random.random() < host.booked_share
        host.booked_until = now if host.is_out else now + random.randint(1, 4) * DAY
        if is_wanted and not host.is_booked:
            host.start_job()
        elif host.is_booked and not is_wanted:
            host.end_job()

    def _end_faults(self):
        for fault in [fault for fault in self.active_faults if fault.is_over(self.clock.now)]:
            self.log(f"{fault} ends")
            self.active_faults.remove(fault)
            fault.end(self)

    def _note_outages(self):
        self.out_since = {host: self.out_since.get(host, self.clock.now) for host in self.hosts.values() if host.is_out}

    def _run_timer(self, timer):
        before = timer.situation()
        run = TimerRun(self, timer.playbook, **timer.variables())
        with self.judge.watching_run(run):
            run.play()
            verdict = f"failed for {', '.join(run.named)}" if run.has_failed else "passed"
            self.log(f"{timer.playbook} {verdict}\n{run.printed.strip()}")
        for fault in self.active_faults:
            fault.after_run(self, run)
        for name in run.named:
            fault = self.hosts[name].fault
            if fault and fault.ends == inf:
                fault.ends = (self.clock.now // DAY + self.random(fault).randint(2, 5)) * DAY
        self._end_faults()
        self._note_outages()
        timer.note_run(run, before)
