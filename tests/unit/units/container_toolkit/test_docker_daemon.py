# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the running Docker lacks decides between nothing, a reload and a restart. tests/real/docker has the real one."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.container_toolkit.unit import UNIT
from tests.unit.fakes.container_host import DAEMON, stat
from tests.unit.fakes.promises import check_is_truthful, converge_unit
from tests.unit.units.container_toolkit.docker_hosts import CONFIGURED, OPEN, docker_host, tenants_of

PID_FILE, HOOK = "/run/docker.pid", "/usr/bin/nvidia-container-runtime-hook"
EARLIER, STARTED, LATER, NOW = 10, 20, 30, 40


def running_docker(version, installed=EARLIER, updated=EARLIER, loads_on=("reload", "restart")):
    """Return a host whose Docker started without daemon.json. `verbs` lists its reloads and restarts."""
    host = docker_host(version)
    host.remove(DAEMON)
    host.put(PID_FILE, "90")
    host.put(HOOK, "")
    host.mtimes.update({PID_FILE: STARTED, HOOK: updated})
    host.verbs, info = [], host.programs["docker"]

    def control(_host, argv):
        if argv[-1] == "docker.service" and argv[1] in ("reload", "restart"):
            host.verbs.append(argv[1])
        if "restart" in host.verbs:
            host.mtimes[PID_FILE] = NOW
        return host.services.systemctl(host, argv)

    def docker(_host, argv):
        if "Runtimes" in argv[-1] and set(host.verbs).isdisjoint(loads_on):
            return Answer(0, "runc ")
        return info(host, argv)

    host.programs.update(systemctl=control, docker=docker)
    host.programs["stat"] = lambda _host, argv: Answer(1, f"{installed}\n") if "%W" in argv[1] else stat(host, argv)
    return host


@pytest.mark.parametrize(
    ("version", "installed", "updated", "verbs"),
    [
        ("20.10.24", LATER, LATER, ["restart"]),
        ("20.10.24", EARLIER, LATER, []),
        ("20.10.24", 0, LATER, ["restart"]),
        ("26.1.5", EARLIER, EARLIER, ["restart"]),
        ("28.5.2", EARLIER, LATER, ["reload"]),
        ("28.5.2", LATER, LATER, ["restart"]),
    ],
)
def test_the_mildest_step_is_taken_once(version, installed, updated, verbs):
    check_is_truthful(UNIT, lambda: running_docker(version, installed, updated), OPEN)
    host = running_docker(version, installed, updated)
    for _pass in range(3):
        host.asked.clear()
        assert converge_unit(UNIT, host, OPEN).state == "converged"
    assert host.verbs == verbs
    assert [argv for argv in host.asked if argv[0] in ("docker", "stat")] == []


def test_a_restart_for_the_hook_waits_for_containers_and_may_be_done_by_hand():
    tenants_of(host := running_docker("20.10.24", LATER, LATER)).container()
    [wait] = converge_unit(UNIT, host, OPEN).pending
    assert "systemctl restart docker" in wait.message
    host.ask(("systemctl", "restart", "docker.service"))
    assert converge_unit(UNIT, host, OPEN).state == "converged"
    assert host.verbs == ["restart"]


def test_a_file_that_nvidia_ctk_wrote_is_loaded_under_running_containers():
    tenants_of(host := running_docker("28.5.2")).container()
    host.put(DAEMON, CONFIGURED)
    host.mtimes[DAEMON] = LATER
    assert converge_unit(UNIT, host, OPEN).state == "converged"
    assert host.verbs == ["reload"]


@pytest.mark.slow
def test_a_reload_without_effect_is_followed_by_a_restart():
    host = running_docker("28.5.2", loads_on=["restart"])
    assert converge_unit(UNIT, host, OPEN).state == "progressing"
    assert converge_unit(UNIT, host, OPEN).state == "converged"
    assert host.verbs == ["reload", "restart"]
