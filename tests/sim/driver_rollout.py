# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A driver rollout over a pool of simulated GPU hosts: `python -m tests.sim.driver_rollout OUT --hosts 200`.

A bad version stops at the canary and goes back. A good one is then rolled out, killed in its second wave, and resumed.
The hosts' own drain and resume tasks log when each is out of service, from which the budget is checked.
"""

from __future__ import annotations

import json
import shutil
import signal
from itertools import accumulate

from tests.sim import controller, fleet, interrupt
from tests.sim.few_hosts import RECORDS, SYSCTL, twin
from tests.sim.host import SimulatedHost
from tests.sim.tree import PROFILES

OLD, BAD, GOOD = "580.105.08", "550.163.01", "535.261.03"
MACHINE = PROFILES["rtx"]._replace(gpus=("L40S",))
KILL_HERE = "Kill the run"


def section(version):
    return {"nvidia-driver": {"version": version, "open": True}, "gpu-settings": {"powerLimitWatts": 300}}


class Pool:
    """Hosts with the driver OLD and a sysctl, whose GPUs fail under BAD. Only the first `due` get a new section."""

    within, environment = (), None  # for a benchmark

    def __init__(self, scratch, size, due=None, seed=None):
        self.scratch, self.log = scratch, scratch / "service.log"
        self.inventory = fleet.make(str(scratch), [fleet.Hosts("gpu", MACHINE, size)])
        self.hosts = {tree.name: SimulatedHost(str(tree)) for tree in sorted((scratch / "trees").iterdir())}
        self.names = list(self.hosts)
        self.due = self.names[:due]
        if seed is None:
            seed = self.hosts[self.names[0]]
            units = {**section(OLD), "nvidia-driver": {"branch": "580"}, **SYSCTL}
            played = self.play("converge", "--limit", self.names[0], bcd_converge_units=units)
            assert played.rc == 0, played.out
            with seed.gpus() as gpus:
                gpus.cards[0].cuda = f"802@{BAD}"
        for name, host in self.hosts.items():
            if host is not seed:
                shutil.rmtree(host.tree)
                twin(seed.tree, host.tree, name)
        self.log.touch()

    def play(self, name, *arguments, environment=None, **variables):
        words = (f"bettercompute.bcd.{name}", "-e", json.dumps(variables), *arguments)
        variables = {**(self.environment or {}), **(environment or {})}
        return controller.playbook(
            str(self.scratch),
            self.inventory,
            *words,
            as_json=True,
            variables=variables,
            timeout=36000,
            within=self.within,
        )

    def roll_out(self, version, *arguments, kill_at=None, **variables):
        """Run the playbook. `kill_at` is the host at whose verification the run is killed."""
        tasks = {
            "drain": self._log_task("out"),
            "resume": self._log_task("in"),
            "kill": {"name": KILL_HERE, "ansible.builtin.debug": {}},
            "verify": {"ansible.builtin.include_tasks": "kill.yml", "when": f"inventory_hostname == '{kill_at}'"},
        }
        for name, task in tasks.items():
            (self.scratch / f"{name}.yml").write_text(json.dumps([task]), encoding="utf-8")
        given = {f"bcd_rollout_{name}_tasks": f"{name}.yml" for name in ("drain", "verify", "resume")}
        given["bcd_converge_units"] = f"{{{{ {section(version)} if inventory_hostname in {self.due} else {{}} }}}}"
        killer = interrupt.kill_at(KILL_HERE) if kill_at else None
        return self.play("rollout", *arguments, environment=killer, **{**given, **variables})

    def _log_task(self, word):
        command = f"'echo {word} ' ~ inventory_hostname ~ ' >>' ~ ('{self.log}' | quote)"
        return {"ansible.builtin.assert": {"that": f"lookup('ansible.builtin.pipe', {command}) == ''"}}

    def out_of_service(self):
        """Return the set of drained hosts after each line of the log."""
        lines = (line.split() for line in self.log.read_text(encoding="utf-8").splitlines())
        return list(
            accumulate(lines, lambda out, line: out | {line[1]} if line[0] == "out" else out - {line[1]}, initial=set())
        )

    def drivers(self):
        """Return the loaded driver of each host."""
        found = []
        for host in self.hosts.values():
            with host.gpus() as gpus:
                found.append(gpus.loaded)
        return found

    def state(self, name, file):
        return json.loads(self.hosts[name].read(f"{RECORDS}/{file}.json") or "{}")


def stats(played):
    assert '"bcd_rollout"' in played.out, played.out[-6000:] + played.err
    return played.events()["custom"]["_run"]["bcd_rollout"]


def a_bad_version_stops_at_the_canary_and_goes_back(pool, budget):
    canary, *others = pool.names
    accepted = pool.state(canary, "asked")
    played = pool.roll_out(BAD, bcd_rollout_max_unavailable=budget, bcd_rollout_rollback=True)
    end = stats(played)
    assert played.rc != 0, end
    assert end["changed"] == [], end
    assert end["rolled_back"] == [canary], end
    assert "802" in end["failed"][canary]
    assert list(end["left_out"]) == pool.due[1:]
    assert set(pool.drivers()) == {OLD}
    assert pool.out_of_service()[-1] == set()
    # The agent of no host has the bad version to apply.
    assert all(pool.state(name, "asked") == accepted for name in others)
    assert pool.state(canary, "asked")["units"] == accepted["units"]


def a_killed_rollout_resumes_within_the_budget(pool, budget):
    killed = pool.roll_out(GOOD, kill_at=pool.names[1], bcd_rollout_max_unavailable=budget, bcd_rollout_retry=True)
    assert killed.rc == -signal.SIGKILL, killed.out[-6000:] + killed.err
    assert pool.names[1] in pool.out_of_service()[-1]
    unfinished = [name for name in pool.due if pool.state(name, "rollout").get("phase") != "done"]
    played = pool.roll_out(GOOD, bcd_rollout_max_unavailable=budget)
    assert played.rc == 0, stats(played)
    assert sorted(stats(played)["changed"]) == unfinished, stats(played)
    assert pool.drivers() == [GOOD if name in pool.due else OLD for name in pool.names]
    assert 2 <= max(map(len, pool.out_of_service())) <= budget
    assert pool.out_of_service()[-1] == set()
    for name in pool.due:
        assert pool.state(name, "asked")["units"].keys() == {*section(GOOD), "sysctl"}
        assert pool.state(name, "rollout")["driver"] == {"version": OLD, "flavour": "open"}
