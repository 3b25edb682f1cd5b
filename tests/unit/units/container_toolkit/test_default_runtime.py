# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""defaultRuntime replaces the site's default, and gives it back. tests/real has the real Docker and containerd."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.runtimes import (
    check_runtimes,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.container_toolkit.unit import UNIT
from tests.unit.fakes.container_host import CONFIG, DAEMON, DEBIAN, OLD, read_toml, silent
from tests.unit.fakes.promises import a_kill_loses_nothing, check_is_truthful, converge_unit, second_pass_is_quiet
from tests.unit.units.container_toolkit.docker_hosts import OPEN, docker_host, tenants_of

ON = {**OPEN, "defaultRuntime": True}
OFF = {**OPEN, "defaultRuntime": False}
CRIO = "/etc/crio/crio.conf.d/99-zz-bcd-nvidia.conf"
RUNTIMES = f'plugins."{OLD}".containerd.runtimes'


def site(default="crun", docker="28.5.2", containerd="1.7.24", applied=None):
    """Return a host with three runtimes. `loaded` is the default of the running Docker."""
    host = docker_host(docker, containerd=containerd, crio="1.33.0")
    host.put(CONFIG, DEBIAN)
    host.put(DAEMON, json.dumps({"default-runtime": default}))
    host.loaded = default
    info = host.programs["docker"]

    def control(_host, argv):
        if argv[-1] == "docker.service" and argv[1] in ("reload", "restart"):
            host.loaded = json.loads(host.text(DAEMON))["default-runtime"]
        return Answer(0, "") if argv[1] == "reload" else host.services.systemctl(host, argv)

    def client(_host, argv):
        return Answer(0, f"{host.loaded}\n") if "DefaultRuntime" in argv[-1] else info(host, argv)

    host.programs.update(systemctl=control, docker=client, crun=silent)
    if applied:
        assert converge_unit(UNIT, host, applied).state == "converged"
        host.services.jobs.clear()
        host.calls.clear()
    return host


def defaults(host):
    crio = read_toml(host.text(CRIO), CRIO)["crio"]["runtime"]
    return [host.loaded, host.cri()["containerd"]["default_runtime_name"], crio.get("default_runtime")]


@pytest.mark.slow
@pytest.mark.parametrize("ending", [OFF, OPEN, None], ids=["false", "omitted", "removed"])
@pytest.mark.parametrize(("docker", "containerd"), [("20.10.24", "1.6.20"), ("26.1.5", "1.7.24"), ("28.5.2", "2.1.4")])
def test_the_default_is_replaced_and_restored(docker, containerd, ending):
    host = site(docker=docker, containerd=containerd)
    assert converge_unit(UNIT, host, ON).state == "converged"
    assert defaults(host) == ["nvidia"] * 3
    assert check_runtimes(host) == ()
    second_pass_is_quiet(UNIT, host, ON)

    earlier = len(host.restarts)
    assert converge_unit(UNIT, host, ending).state == "converged"
    assert defaults(host) == ["crun", "runc", None]
    assert sorted(host.restarts[earlier:]) == ["containerd", "crio"]
    second_pass_is_quiet(UNIT, host, ending)


@pytest.mark.sampled
@pytest.mark.slow
@pytest.mark.parametrize(("before", "after"), [(OPEN, ON), (ON, OFF), (ON, None)])
def test_check_mode_and_kills(before, after):
    check_is_truthful(UNIT, lambda: site(applied=before), after)
    a_kill_loses_nothing(UNIT, lambda: site(applied=before), after, defaults)


@pytest.mark.slow
@pytest.mark.parametrize("ending", [OFF, None])
def test_a_default_of_the_site_stays(ending):
    host = site("nvidia", applied=ON)
    converge_unit(UNIT, host, ending)
    assert host.loaded == "nvidia"

    host = site(applied=ON)
    host.put(DAEMON, '{"default-runtime": "kata"}')
    assert converge_unit(UNIT, host, ending).state == "converged"
    assert json.loads(host.text(DAEMON))["default-runtime"] == "kata"


def test_docker_does_not_wait_for_its_containers():
    tenants_of(host := site(applied=OPEN)).container()
    assert converge_unit(UNIT, host, {**ON, "runtimes": ["docker"]}).state == "converged"
    assert host.loaded == "nvidia"


@pytest.mark.slow
@pytest.mark.parametrize(("before", "after"), [(OPEN, ON), (ON, None)])
def test_restarts_obey_max_disruption(before, after):
    host = site(applied=before)
    assert {wait.reason for wait in converge_unit(UNIT, host, after, max_disruption="none").pending} == {"HeldBack"}
    assert host.restarts == []
    assert converge_unit(UNIT, host, after).state == "converged"
    assert sorted(host.restarts) == ["containerd", "crio"]


@pytest.mark.parametrize("option", ["--default-runtime=crun", "--add-runtime=crun=crun"])
def test_an_option_of_dockerd_is_refused_until_it_is_gone(option):
    host = site()
    host.put("/run/docker.pid", "90")
    host.put("/proc/90/cmdline", f"dockerd\0{option}\0")
    assert converge_unit(UNIT, host, ON).failure.reason == "Refused"
    host.put("/proc/90/cmdline", "dockerd\0")
    assert converge_unit(UNIT, host, ON).state == "converged"


def test_crio_gets_no_default_that_cannot_start_a_pod():
    host = site()
    del host.programs["crun"]
    assert "no pod would start" in converge_unit(UNIT, host, ON).failure.message
    assert host.text(CRIO) is None


@pytest.mark.slow
@pytest.mark.parametrize("systemd", [True, False])
def test_pods_keep_their_cgroup_driver(systemd):
    host = site()
    tables = (
        f'[{RUNTIMES}.{name}]\nruntime_type = "io.containerd.runc.v2"\noptions.SystemdCgroup = {json.dumps(value)}\n'
        for name, value in (("runc", systemd), ("nvidia", not systemd))
    )
    host.put(CONFIG, "version = 2\n" + "".join(tables))
    assert converge_unit(UNIT, host, ON).state == "converged"
    assert host.cri()["containerd"]["runtimes"]["nvidia"]["options"]["SystemdCgroup"] is systemd
    second_pass_is_quiet(UNIT, host, ON)
