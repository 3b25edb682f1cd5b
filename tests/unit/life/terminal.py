# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Runs an ansible-playbook command line on lived-in hosts, with the shipped actions and modules."""

from __future__ import annotations

import argparse
import shlex
from contextlib import suppress
from dataclasses import dataclass, field
from types import SimpleNamespace

import pytest
from ansible.utils.display import Display

from ansible_collections.bettercompute.bcd.plugins.action import _converge, _devices
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import host as machine
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.agent import service as agent
from ansible_collections.bettercompute.bcd.plugins.plugin_utils import next_command
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.roles import writers
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.roles.writers import PLAYBOOKS
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.transport.request import Call
from tests.unit.lived_in.control_nodes import run_ansible_on
from tests.unit.lived_in.maintenance import DONE
from tests.unit.lived_in.pool import Pool, PoolRun
from tests.unit.maintenance.support.clock import Killed
from tests.unit.maintenance.support.controller import controller_side

PREFIX = "ansible-playbook -i pool.yml bettercompute.bcd."
WEEK = 7 * 86400
PARSER = argparse.ArgumentParser("ansible-playbook", exit_on_error=False)
PARSER.add_argument("playbook")
PARSER.add_argument("-i", dest="inventory", required=True)
PARSER.add_argument("-e", dest="extra_vars", action="append", default=[])
PARSER.add_argument("--limit")
PARSER.add_argument("--tags", default="all")
PARSER.add_argument("--check", action="store_true")


@dataclass
class Output:
    """What a run tells its operator. `passed` are the hosts that it calls converged or verified.

    `claims` has what its input says about each host on which it has passed, as writers.py describes.
    """

    playbook: str
    hosts: list[str]
    command: str = ""
    variables: dict = field(default_factory=dict)
    progress: str = ""
    summary: str = ""
    warnings: list[str] = field(default_factory=list)  # those that a maintenance run has Ansible print
    passed: list[str] = field(default_factory=list)
    failed: list[str] = field(default_factory=list)
    reasons: dict = field(default_factory=dict)
    boots: dict = field(default_factory=dict)
    claims: dict = field(default_factory=dict)
    is_killed: bool = False

    @property
    def is_timer(self):
        return self.variables.get("bcd_patch_unattended") == "true"

    @property
    def has_whole_section(self):
        selects_units = "--tags" in self.command or "bcd_converge_only" in self.variables
        return self.playbook in ("converge", "rollout") and not selects_units

    @property
    def text(self):
        return f"{self.progress}\n{self.summary}"


class RoleTask:
    """The one task of a role, whose modules go to `send`."""

    def __init__(self, send, check):
        self._send = send
        self._task = SimpleNamespace(
            args={}, check_mode=check, delegate_to=None, tags=[], module_defaults=[], become=False, no_log=False
        )
        self._task.async_val = 0
        self._connection = self._templar = SimpleNamespace()

    def run_for(self, variables):
        result = self._run_task(Call(self.MODULE, {}, self.OPTIONS, self.RULES), variables)
        return self._with_notices(result, variables)

    def _execute(self, call, task_vars, wrap_async=False):
        return self._send(call)


class ConvergeTask(RoleTask, _converge.ActionModule):
    pass


class DevicesTask(RoleTask, _devices.ActionModule):
    pass


def undisturbed(_operation, perform):
    return perform()


def _record_warnings(warnings, monkeypatch):
    """Ansible prints each warning only once in a process, which here outlasts the run."""
    show = Display.warning

    def record(display, message, *arguments, **options):
        warnings.append(message)
        show(display, message, *arguments, **options)

    monkeypatch.setattr(Display, "warning", record)


class Terminal(Pool):
    """`controller` is the host on which Ansible runs, if any."""

    controller = None

    def __init__(self, hosts, inventory, monkeypatch, folder):
        super().__init__("gpus", hosts, monkeypatch, folder)
        self.inventory = inventory
        monkeypatch.setattr(machine, "open_machine", lambda: self.host)

    def use_calendar(self):
        """Give the controller the hosts' date, which a timer needs. It is a Thursday, like the day of time 0."""
        self.clock.now, self.epoch = self.epoch - self.epoch % WEEK + WEEK, 0

    def select(self, name):
        self.host = self.hosts[name]
        self.host.unix = self.epoch + int(self.clock.now)

    def enter(self, command, hook=undisturbed):
        """Run a command, and return its `Output`. The hook gets each operation's name, and a function to do it."""
        argv = shlex.split(command)
        typed = PARSER.parse_args(argv[1:])
        self.monkeypatch.setattr(next_command, "sys", SimpleNamespace(argv=argv))
        extra = dict(setting.split("=", 1) for value in typed.extra_vars for setting in value.split())
        names = typed.limit.split(",") if typed.limit else list(self.hosts)
        output = Output(typed.playbook.rpartition(".")[2], names, command, {**self.inventory.settings, **extra})
        if output.playbook == "status":
            self._status(output)
        elif output.playbook == "converge":
            output.is_killed = True
            with suppress(Killed):
                for name in names:
                    self._converge(name, output, typed, hook)
                output.is_killed = False
        else:
            self._maintain(output, typed, hook)
        output.boots = {name: host.boots for name, host in self.hosts.items()}
        return output

    def tick(self):
        """Run the agent on the selected host, and return its log."""
        lines = []
        agent.run(lines.append)
        return "\n".join(lines)

    def apply_role(self, name, units, **passed):
        """Run the role bcd_converge in a site's own play, which passes it these units and variables."""
        own = self.inventory.variables(name)
        hostvars = SimpleNamespace(raw_get={name: own}.get)
        passed["bcd_converge_units"] = units
        with pytest.MonkeyPatch.context() as monkeypatch:
            monkeypatch.setattr(writers, "call_variables", lambda _task: [passed])
            return self._run_role(ConvergeTask, name, {**own, **passed, "hostvars": hostvars})

    def converge_units(self, name, units, **own):
        """Run the playbook converge's task for units, with another inventory."""
        return self._run_role(ConvergeTask, name, {**own, "bcd_converge_units": units, "playbook_dir": str(PLAYBOOKS)})

    def converge_holds(self, name, holds, **own):
        """Run the playbook converge's task for holds, with another inventory."""
        variables = {**own, "bcd_devices_assignments": holds, "playbook_dir": str(PLAYBOOKS)}
        return self._run_role(DevicesTask, name, variables)

    def _run_role(self, task_class, name, variables):
        task = task_class(lambda call: self.run_module(call.module, False, call.args), False)
        return task.run_for({**variables, "inventory_hostname": name})

    def _status(self, output):
        for name in output.hosts:
            self.select(name)
            result = self.run_module("host_status", False, {})
            message = (result["rollout"] or {}).get("message", "")
            output.progress += "\n".join(result["report"])
            output.summary += f"{name}: {next_command.complete_commands(message, name, False)}\n"

    def _converge(self, name, output, typed, hook):
        def send(call):
            return hook(call.module, lambda: self.run_module(call.module, typed.check, call.args))

        self.select(name)
        variables = {**self.inventory.variables(name), **output.variables}
        variables.update(inventory_hostname=name, ansible_run_tags=[typed.tags], playbook_dir=str(PLAYBOOKS))
        tasks = (ConvergeTask, DevicesTask) if typed.tags == "all" else (ConvergeTask,)
        results = [task(send, typed.check).run_for(variables) for task in tasks]
        results = [result for result in results if not result.get("skipped")]
        for result in results:
            changed = [unit["unit"] for unit in result.get("units", [result]) if unit["changed"]]
            output.progress += f"{name}: changed {changed}\n"
            for line in filter(None, (result.get("msg"), *result.get("warnings", ()))):
                output.summary += f"{line}\n" if line.startswith(name) else f"{name}: {line}\n"
        # A wait fails the task too, but excuses nothing.
        if any(result.get("failed") and result.get("state") != "progressing" for result in results):
            output.failed.append(name)
        elif all(result["section"]["state"] == "CONVERGED" for result in results):
            output.passed.append(name)

    def _maintain(self, output, typed, hook):
        options = {"argv": shlex.split(output.command), "limit": output.hosts, "check": typed.check, "hook": hook}
        run = PoolRun(self, output.playbook, section=None, **options, **output.variables)
        run.variables["ansible_limit"] = typed.limit
        for name, variables in run.variables["hostvars"].items():
            variables.update((key, it) for key, it in self.inventory.variables(name).items() if key not in run.given)
        with controller_side(self.clock), pytest.MonkeyPatch.context() as monkeypatch:
            _record_warnings(output.warnings, monkeypatch)
            if self.controller:
                run_ansible_on(self.controller, monkeypatch)
            run.play()
        output.progress = "\n".join((*run.plan.get("lines", ()), *run.said))
        if run.end:
            output.summary = run.text
            output.passed, output.failed = run.stats[DONE[run.playbook]], list(run.stats["failed"])
            output.reasons = run.stats["reasons"]
        else:
            output.summary, output.is_killed = run.error, not run.error
