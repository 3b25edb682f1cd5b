# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The role bcd_agent installs and removes the agent's units. tests/real/systemd runs the agent itself."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.app.exit_status import PROGRESSING
from tests.sim import controller, fleet
from tests.sim.host import SimulatedHost
from tests.sim.marks import in_namespace
from tests.sim.tree import PROFILES

pytestmark = in_namespace
PYTHON = "/.sim/venv/bin/python"
BCD = "/usr/local/sbin/bcd"
TIMER, SERVICE = (f"/etc/systemd/system/bcd-agent.{kind}" for kind in ("timer", "service"))


class Site:
    """One simulated host, and plays on it."""

    def __init__(self, scratch: Path, profile: str) -> None:
        self.scratch = scratch
        controller.freeze(str(scratch))  # the program is another one as soon as somebody edits its code
        self.inventory = fleet.make(str(scratch / "fleet"), [fleet.Hosts("one", PROFILES[profile])])
        self.host = SimulatedHost(str(scratch / "fleet" / "trees" / "one-01"))
        self.host.run("true")  # the first entry leaves what a later one mounts upon

    def agent(self, *arguments: str, **variables: Any) -> dict[str, dict[str, Any]]:
        """The role; the result of each task by its name."""
        role = {"name": "bettercompute.bcd.bcd_agent"}
        given = {"bcd_program_python": PYTHON, **variables}
        book = self.scratch / "agent.yml"
        tasks = [{"ansible.builtin.import_role": role}]
        play = {"hosts": "all", "gather_facts": False, "vars": given, "tasks": tasks}
        book.write_text(json.dumps([play]), encoding="utf-8")
        played = controller.playbook(str(self.scratch), self.inventory, str(book), *arguments, as_json=True)
        assert played.rc == 0, played.out + played.err
        return {event["task"]: event["result"] for event in played.events()["tasks"]}


def changed(results: dict[str, dict[str, Any]]) -> list[str]:
    return [name for name, result in results.items() if result.get("changed")]


@pytest.mark.newest_core
def test_the_role_installs_the_units_and_check_mode_does_not_remove_them(tmp_path: Path) -> None:
    """The molecule scenario repeats the role and removes the agent."""
    site = Site(tmp_path, "debian")
    host = site.host
    assert changed(site.agent("--diff"))
    assert host.run("systemctl", "is-enabled", "bcd-agent.timer").stdout == "enabled\n"
    assert host.run("systemctl", "is-active", "bcd-agent.timer").stdout == "active\n"
    service = (host.read(SERVICE) or "").splitlines()
    wanted = ["ExecStart=/usr/local/sbin/bcd agent", f"RestartForceExitStatus={PROGRESSING}", "RestartSec=30"]
    assert [line for line in wanted if line not in service] == []
    # Before systemd 256 a oneshot with RestartForceExitStatus is no unit at all.
    assert [line for line in service if line.startswith("Type=")] == ["Type=exec"]
    sandbox = (Path(controller.CHECKOUT) / "roles/bcd_helper/files/sandbox.conf").read_text(encoding="utf-8")
    assert [line for line in sandbox.splitlines() if line not in service] == []
    assert host.run(BCD, "agent").stdout == "Nothing to do. This host has no accepted configuration yet.\n"
    assert changed(site.agent("--check", bcd_agent_state="absent"))
    assert host.read(TIMER)
