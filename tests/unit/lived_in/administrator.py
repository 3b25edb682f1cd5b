# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Run bcd's modules on a lived-in host, keep all that they return and print, and follow their advice."""

from __future__ import annotations

import json
import re
import sys
from contextlib import nullcontext
from functools import cache
from importlib import import_module
from pathlib import Path

from ansible_collections.bettercompute.bcd.plugins import module_utils
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import host as machine
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.capture.run import with_capture
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.program.request import result_of
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.run import doctor_result
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.report.document import fleet_document
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.report.page import render_page
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.terminal.waits import describe_for_task
from tests.unit.fakes.params import SECTION_OPTIONS

from .host import NAME, SECRET

MAX_RUNS = 8
LOCKING_LAYERS = ("entry", "maintenance", "operations", "converge")
FROM_INVENTORY = {**SECTION_OPTIONS, "writer": "inventory"}  # as the playbooks converge and plan pass a section


@cache
def import_lock_users():
    """Import each module that takes the host lock, so that `connect` can replace the lock in it."""
    folder = Path(next(iter(module_utils.__path__)))
    for path in (path for layer in LOCKING_LAYERS for path in (folder / layer).rglob("*.py")):
        if "host_lock" in path.read_text(encoding="utf-8"):
            import_module(".".join((module_utils.__name__, *path.relative_to(folder).with_suffix("").parts)))


def connect(monkeypatch, host):
    """Make every module work on the in-memory host."""
    monkeypatch.setattr(machine, "open_machine", lambda: host)
    import_lock_users()
    layers = tuple(f"{module_utils.__name__}.{layer}." for layer in LOCKING_LAYERS)
    for module in [module for name, module in sys.modules.items() if name.startswith(layers)]:
        if "host_lock" in vars(module):
            monkeypatch.setattr(module, "host_lock", lambda *_arguments, **_options: nullcontext())


def printed(result):
    """Return what the playbook converge prints of a result: its error, its warnings and its waits."""
    return "\n".join((result.get("msg", ""), *result.get("warnings", ()), *describe_for_task(result, NAME)))


class Administrator:
    """`actions` describes what the administrator did on bcd's advice."""

    def __init__(self, host, monkeypatch):
        self.host, self.outputs, self.actions = host, [], []
        connect(monkeypatch, host)

    def module(self, name, check=False, **params):
        result = result_of(name, params, check)
        self.outputs.append((name, json.dumps(result)))
        return result

    def converge(self, units, check=False, **options):
        return self.module("host_section", check, **{**FROM_INVENTORY, "units": units, **options})

    def plan(self, units):
        facts = self.module("host_info", availability=True, labels=False)
        result = self.module("host_plan", True, **{**FROM_INVENTORY, "units": units, "fail_on": "never"})
        self._report(fleet_document({NAME: result}, facts={NAME: facts}))
        return result

    def inspect(self):
        """Run status, and the doctor with a capture."""
        self._report(fleet_document({NAME: self.module("host_status")}, source="status"))
        result = with_capture(doctor_result())
        assert "warnings" not in result, result["warnings"]  # the capture gives the same results without its secrets
        self.outputs += [("capture", result.pop("capture")), ("doctor", json.dumps(result))]

    def _report(self, document):
        self.outputs += [("fleet.json", json.dumps(document)), ("fleet.html", render_page(document))]

    def leaks(self):
        return {(name, secret) for name, text in self.outputs for secret in re.findall(rf"Dummy\w*{SECRET}", text)}

    def finish(self, units, result):
        """Follow the advice of each run until the host has converged, and return to service. Return the last units."""
        for _run in range(MAX_RUNS):
            advice = printed(result)
            if result["section"]["state"] == "CONVERGED":
                self.host.resume()
                return units
            if "To reboot, run" in advice or "is in use; reboot the node" in advice:
                self.host.boot()
                actions = ["reboot"]
            else:
                actions = list(self.host.follow(advice))
            if not actions and "cdiOnly: false" in advice:
                units = {**units, "container-toolkit": {**units["container-toolkit"], "cdiOnly": False}}
                actions = ["set cdiOnly: false"]
            assert actions, f"After {self.actions}, nothing can be done about: {advice}"
            self.actions += actions
            result = self.converge(units)
        raise AssertionError(f"After {self.actions}, the run still says: {printed(result)}")
