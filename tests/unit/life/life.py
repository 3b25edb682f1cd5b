# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A pool that bcd manages. Whatever bcd does to it is checked against the properties."""

from __future__ import annotations

import tempfile
import textwrap
from collections import Counter
from pathlib import Path

import pytest

from tests.unit.fakes import sick_host

from . import advice, allowed, properties
from .clusters import Drains, Quorum, check_scope
from .events import Event, power_cut
from .hosts import CLUSTERS, Head, make_hosts
from .inventory import REMOVE_UNITS, Inventory
from .observe import snapshot, uses_dkms
from .properties import Change, Violation
from .speed import speed_up
from .terminal import PREFIX, Output, Terminal
from .writers import BRINGS, Writers

MAX_RUNS = 3  # to bring a host back to service
MAX_COMMANDS = 6  # for a host, including the work that it does not need for that
SCRATCH = "/var/cache/bcd-patch-"  # where a preview refreshes its own copy of the package index
PAUSE_SECONDS = 600  # between two runs


class Life:
    """`settled` has the units that each host met when it was last given a section. `last` is the last run's output."""

    def __init__(self, kind, traits, stack, log):
        self.kind, self.traits, self.log = kind, traits, log
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        monkeypatch = stack.enter_context(pytest.MonkeyPatch.context())
        speed_up(monkeypatch)
        self.hosts = make_hosts(kind, traits, folder, stack)
        self.inventory = Inventory(kind, traits, self.hosts["gpu-01"].machine.branch)
        self.terminal = Terminal(self.hosts, self.inventory, monkeypatch, folder)
        if kind in CLUSTERS:
            self.terminal.use_calendar()
        self.terminal.task_file("patch.yml", self._patch)
        self.settled = dict.fromkeys(self.hosts, self.inventory.units)
        self.last = Output("", [])
        self.has_rolled_back_to_dkms = False
        self.head = next((host for host in self.hosts.values() if isinstance(host, Head)), None)
        self.drains = Drains(self.terminal)
        self.writers = Writers(self)
        self.removable = {name: set() for name in self.hosts}
        for name in self.hosts:
            self._adopt(name)
        self.intact = {name: snapshot(host).units for name, host in self.hosts.items()}

    def _adopt(self, name):
        host, terminal = self.hosts[name], self.terminal
        terminal.select(name)
        host.power_cuts = 0
        if host.has_scheduler:
            host.set_load("idle")
        terminal.admin.host = host
        terminal.admin.finish(self.inventory.units, terminal.admin.converge(self.inventory.units))
        if self.kind == "gres":
            assert advice.run_slurm_gres()["state"] == "converged"
        config = "[health]\ncordon = true\n" if "cordons" in self.traits else ""
        if signer := self.inventory.signer:
            sick_host.configure(host, signer.config(more=config))
            assert terminal.enter(f"{PREFIX}converge --limit {name}").passed
        elif config:
            sick_host.configure(host, config)
        sick_host.check(expected_gpus=2)
        if host.has_scheduler:
            host.set_load("busy")
        self.inventory.remember(name, host.machine)
        assert not host.faults()

    def _patch(self):
        self.terminal.host.upgrade()

    def run(self, command, event=""):
        """Run a command, after its preview unless an event disturbs it. Return its output."""
        self.log(f"$ {command}")
        if not command.startswith(PREFIX):
            raise Violation("way-out", "the command lacks the inventory", command)
        printed = command if isinstance(command, advice.Command) else advice.Command(command)
        self.terminal.controller = None if printed.is_remote else self.head
        before = self._begin()
        preview = None if event else self._preview(command)
        prebuilt = [name for name, host in self.hosts.items() if not uses_dkms(host)]
        quorum = Quorum(self.terminal, Event(event, self.terminal, self.log))
        output = self.last = self.terminal.enter(command, quorum)
        if any(f"{name}: Rolling back after" in output.text and uses_dkms(self.hosts[name]) for name in prebuilt):
            self.has_rolled_back_to_dkms = True
        self._judge(before, output, preview)
        quorum.check(output)
        if printed.about and not event:
            check_scope(printed.about, before, self.hosts)
        return output

    def tick(self):
        for name in self.hosts:
            self.act(name, lambda name=name: Output("agent", [name], summary=self.terminal.tick()))

    def act(self, name, action):
        """Run something on one host that has no preview. It returns its output, and so does this."""
        before = self._begin()
        self.terminal.select(name)
        output = action()
        self._judge(before, output)
        return output

    def boot(self, name):
        """Cut a host's power. Its output is what `status` said before."""
        before = self._begin()
        said = self.terminal.enter(f"{PREFIX}status --limit {name}").progress
        power_cut(self.hosts[name])
        self.hosts[name].idle()
        self._judge(before, Output("boot", [name], progress=said))

    def follow(self, output):
        """Run the printed commands until there are none. A newer command replaces an older one for its hosts."""
        runs, runs_while_out, queue = Counter(), Counter(), advice.commands(output)
        advice.do_chores(self, output)
        while queue:
            was_out = [name for name, host in self.hosts.items() if host.faults()]
            output = self.run(queue.pop(0))
            advice.do_chores(self, output)
            runs.update(output.hosts)
            still_out = [name for name in output.hosts if name in was_out and self.hosts[name].faults()]
            runs_while_out.update(name for name in still_out if not allowed.way_out(output, name))
            newer = advice.commands(output)
            queue = newer + [older for older in queue if not any(command.replaces(older) for command in newer)]
            if MAX_RUNS in runs_while_out.values():
                raise Violation("way-out", f"still out of service after {output.playbook}", output.summary)
            if queue and MAX_COMMANDS in runs.values():
                raise Violation("way-out", f"still more to do after {output.playbook}", output.summary)

    def _begin(self):
        self.terminal.clock.sleep(PAUSE_SECONDS)
        for host in self.hosts.values():
            if not host.has_scheduler:
                host.serve_on_hold(bool(self.inventory.holds))
                host.start_database()
            host.interrupted.clear()
        return {name: snapshot(host) for name, host in self.hosts.items()}

    def _preview(self, command):
        for host in self.hosts.values():
            host.calls.clear()
        preview = self.terminal.enter(f"{command} --check")
        if calls := [call for host in self.hosts.values() for call in host.calls if SCRATCH not in call]:
            raise Violation("preview", "it changed a host", calls[0])
        self.log(textwrap.indent(preview.progress.strip(), "(preview) "))
        return preview

    def _judge(self, before, output, preview=None):
        if output.playbook != "boot":
            self.log(output.text.strip())
        self.drains.check(output)
        if output.has_whole_section:
            output.claims = dict.fromkeys(output.passed, self.inventory.claims(has_holds=output.playbook == "converge"))
        for name, host in self.hosts.items():
            has_section = name in output.hosts and output.playbook in ("converge", "rollout")
            wanted = self.inventory.units if has_section else self.settled[name]
            if name in output.hosts:
                self.removable[name] |= self._named_for_removal(name, before[name].managed, output)
            change = Change(
                name,
                host,
                before[name],
                snapshot(host),
                output,
                wanted,
                preview,
                self.intact[name],
                "signed" in self.traits,
                self.removable[name],
                self.inventory.omitted,
            )
            for check in properties.OF_EACH_CHANGE:
                for finding in check(change):
                    excuse = getattr(allowed, check.__name__, None)
                    if not (excuse and excuse(change, finding)):
                        raise Violation(check.__name__, f"after {output.playbook}, {finding}", name)
            self.removable[name] &= change.after.managed
            self.intact[name].update((unit, change.after.units.get(unit)) for unit in change.after.met(wanted))
            if has_section:
                self._settle(change)

    def _named_for_removal(self, name, managed, output):
        """Return the things that a run's input removes. A later run or the agent may finish that."""
        inventory = self.inventory
        own = {*inventory.units, *(f"sysctl {key}" for key in inventory.units.get("sysctl", ()))}
        if output.playbook in BRINGS:
            return self.writers.may_remove(output.playbook, name)
        if output.playbook not in ("converge", "rollout"):
            return set()
        units = {thing for thing in managed if not thing.startswith("hold ")}
        named = {thing for thing in units if thing.split()[0] in inventory.removed}
        named.update(f"sysctl {key}" for key in inventory.nulled_keys())
        if inventory.signer or (output.playbook == "rollout" and output.variables.get(REMOVE_UNITS)):
            named |= units - own
        if inventory.holds == []:
            named.add("hold job_1")
        return named

    def _settle(self, change):
        met = change.after.met(change.wanted)
        if change.output.is_killed or "--tags" in change.output.command:  # the host may not have got the section
            met = {unit: settings for unit, settings in met.items() if self.settled[change.name].get(unit) == settings}
        elif change.name in change.output.passed:
            self.inventory.remember(change.name, change.host.machine)
        self.settled[change.name] = met
