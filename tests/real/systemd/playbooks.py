# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Run playbooks and modules on a container or guest, and return their results as data."""

from __future__ import annotations

import json
from typing import NamedTuple

from tests.real.container import CHECKOUT, run_playbook

JSON_OUTPUT = {
    "ANSIBLE_STDOUT_CALLBACK": "sim_json",
    "ANSIBLE_CALLBACK_PLUGINS": str(CHECKOUT / "tests" / "sim" / "callback_plugins"),
}


class Run(NamedTuple):
    """One run of ansible-playbook on one host. `messages` is for failure reports and for matching."""

    rc: int
    tasks: list[dict]
    changed: int
    messages: str

    @property
    def result(self):
        """The result of the last task that reported on a section."""
        results = [task["result"] for task in self.tasks if "section" in task["result"]]
        assert results, self.messages
        return results[-1]

    @property
    def state(self):
        return self.result["section"]["state"]

    @property
    def message(self):
        return self.result["section"]["message"]

    @property
    def steps(self):
        """{unit: its steps}, for the units that have any."""
        units = self.result["units"]
        return {unit["unit"]: [step["action"] for step in unit["steps"]] for unit in units if unit["steps"]}

    @property
    def pending(self):
        """{unit: {reason: message}}, for the units that wait."""
        units = [unit for unit in self.result["units"] if unit["pending"]]
        return {unit["unit"]: {wait["reason"]: wait["message"] for wait in unit["pending"]} for unit in units}


class Login(NamedTuple):
    """An account on a host, and whether Ansible uses sudo there."""

    host: object
    user: str = "root"
    become: bool = False

    def play(self, playbook, *options, **variables):
        """Run a playbook of the collection, by its short name, or a list of plays."""
        done = run_playbook(
            f"bettercompute.bcd.{playbook}" if isinstance(playbook, str) else playbook,
            self.host,
            variables=variables,
            user=self.user,
            options=(*options, *(["--become"] if self.become else [])),
            environment=JSON_OUTPUT,
            check=False,
        )
        assert '{"tasks": ' in done.stdout, done.stdout + done.stderr
        events = json.loads(done.stdout[done.stdout.index('{"tasks": ') :])
        messages = "\n".join(str(task["result"].get("msg", "")) for task in events["tasks"]) + done.stderr
        return Run(done.returncode, events["tasks"], events["stats"][self.host.name]["changed"], messages)

    def converge(self, units, *options):
        return self.play("converge", *options, bcd_converge_units=units)

    def hold(self, assignments, generation, environment=None, **options):
        """Make these the host's only holds with cdi_holds, which must succeed, and return its result."""
        given = {"assignments": assignments, "generation": generation, "exclusive": True, **options}
        task = {"bettercompute.bcd.cdi_holds": given, "environment": environment or {}}
        run = self.play([{"hosts": "all", "gather_facts": False, "tasks": [task]}])
        assert run.rc == 0, run.messages
        return run.result
