# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Run the playbooks rollout, reboot and reset on a lived-in host: the shipped controller with the real modules.

run = Site(host, admin, tmp_path).run("rollout", section={"nvidia-driver": {"branch": "580"}}, rollback=True)
"""

from __future__ import annotations

import json
import re
import shlex
from importlib import import_module
from types import SimpleNamespace

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.transport.request import Call
from tests.unit.maintenance.support.clock import Clock
from tests.unit.maintenance.support.controller import controller_side
from tests.unit.maintenance.support.fleet import Run

from .host import NAME

BOOT_SECONDS = 120


class Site:
    """An inventory of one host. `task_files` maps the name of each of the site's task files to its effect."""

    def __init__(self, host, admin, folder):
        self.host, self.admin, self.folder = host, admin, folder
        self.machines = {NAME: SimpleNamespace(name=NAME, pool="gpus")}
        self.clock, self.runs, self.task_files = Clock(), [], {}
        self.epoch = host.unix

    def task_file(self, name, effect):
        """Return the path of a new task file."""
        self.task_files[name] = effect
        (self.folder / name).touch()
        return str(self.folder / name)

    def run(self, playbook, **given):
        """Run a playbook with the arguments of `Run`. A `hook` gets each operation's name, and a function to do it."""
        run = SiteRun(self, playbook, **{"argv": ["ansible-playbook", f"bettercompute.bcd.{playbook}"], **given})
        with controller_side(self.clock):
            run.play()
        self.host.settle()
        self.admin.outputs.append((playbook, run.printed))
        print(run.printed)  # pytest shows it if the test fails
        return run

    def run_module(self, name, check, options):
        module = import_module(f"ansible_collections.bettercompute.bcd.plugins.modules.{name}")
        spec = {**module.OPTIONS, **getattr(module, "PRIVATE_OPTIONS", {})}
        params = Call(name, options, spec, getattr(module, "RULES", {})).params()
        assert params is not None, f"{name} rejects {options}"
        result = json.loads(json.dumps(self.admin.module(name, check, **params)))
        if "msg" in result:
            result["failed"] = True
        return result


class SiteRun(Run):
    """The tests check the host itself, so the invariants of the model machines do not apply."""

    @property
    def printed(self):
        return "\n".join((self.error, *self.plan.get("lines", ()), *self.said, *self.end.get("lines", ())))

    @property
    def summary(self):
        return self.error or " ".join(self.end["lines"])

    @property
    def has_failed(self):
        """Whether ansible-playbook would exit with an error."""
        return bool(self.error or self.end["errors"])

    @property
    def advice(self):
        """The variables of each `-e` or extra variable that the run's summary or error names, in order."""
        settings = []
        for quoted in re.findall(r"""(?:-e|extra variables?|and(?= bcd_)) ('[^']+'|\w+=\S*\w)""", self.summary):
            [word] = shlex.split(quoted)
            if word.startswith("{"):
                settings.append(json.loads(word))
            else:
                settings.append(dict([word.split("=", 1)]))
        return settings

    def operate(self, host, name, _options, perform):
        site = self.fleet
        site.host.unix = site.epoch + int(self.clock())
        if self.is_keeper:
            return perform(site)
        self.by_host[host].append(name)
        site.host.settle()
        return self.hook(name, lambda: self._perform_on_host(name, perform))

    def _perform_on_host(self, name, perform):
        site = self.fleet
        if name == "reboot":
            site.clock.sleep(BOOT_SECONDS)
            site.host.boot()
            return {"changed": True, "rebooted": True}
        if name in site.task_files:
            site.task_files[name]()
            return {"changed": True}
        started = site.host.now
        result = perform(site)
        site.clock.sleep(site.host.now - started)
        return result

    def _check_summary(self):
        assert "Next: " in self.text
