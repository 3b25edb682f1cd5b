# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A new hold waits for Docker's CDI only if nothing else could use it. tests/real/docker asks the real daemon."""

from __future__ import annotations

from functools import partial

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from tests.unit.entry.helper.helped import stand_in
from tests.unit.fakes.hold_host import KUBERNETES, assign, converge_holds, events, hold_host, uuids

GPU, OTHER = uuids(hold_host())
CDI_ON = '["/etc/cdi","/var/run/cdi"]\n'
CLOSED = "accept-nvidia-visible-devices-envvar-when-unprivileged = false\n"


def docker_host(toolkit=None, config="", runs=True, **outputs):
    host = hold_host()
    for name, output in {"dockerd": "26.1.5", "containerd": "1.7.24", "docker": "[]\n", **outputs}.items():
        host.programs[name] = lambda *_call, output=output: Answer(0, output)
    host.services.add("docker.service", active=runs)
    host.put("/etc/nvidia-container-runtime/config.toml", config)
    StateFiles(host).apply("container-toolkit", toolkit)
    return host


@pytest.mark.parametrize(
    ("setup", "fix"),
    [
        ({"toolkit": {}}, "Restart Docker"),
        ({"toolkit": {}, "podman": "3.4.4"}, "Restart Docker"),
        ({"config": CLOSED}, "cdi: true"),
        ({"toolkit": {}, "config": CLOSED, "dockerd": "24.0.7"}, "Upgrade it"),
    ],
)
def test_a_hold_that_no_container_could_use_waits(setup, fix):
    host = docker_host(**setup)
    [wait] = converge_holds(host, assign("a", GPU)).pending
    assert wait.reason == "NotReady"
    assert fix in wait.message
    assert events(host) == []


@pytest.mark.parametrize(
    "setup",
    [
        {},  # the env file works
        {"toolkit": {"cdi": False}},
        {"toolkit": {}, "dockerd": "24.0.7"},
        {"toolkit": {}, "docker": CDI_ON},
        {"toolkit": {}, "runs": False},
        {"toolkit": {}, "podman": "5.4.2"},
        {"toolkit": {}, "nerdctl": "2.0.0"},
        {"toolkit": {"runtimes": ["containerd"]}, "config": CLOSED},
    ],
)
def test_a_hold_that_some_container_could_use_is_bound(setup):
    assert converge_holds(docker_host(**setup), assign("a", GPU)).extra_results["held"] == ["a"]


def test_existing_holds_and_those_for_pods_do_not_wait():
    host = docker_host()
    converge_holds(host, assign("a", GPU))
    StateFiles(host).apply("container-toolkit", {})
    assert converge_holds(host, assign("a", GPU), assign("pods", OTHER, binding=KUBERNETES)).state == "converged"


def test_a_hold_that_only_docker_cannot_use_comes_with_a_warning():
    [warning] = converge_holds(docker_host({}, podman="5.4.2"), assign("a", GPU)).warnings
    assert "Restart Docker" in warning


@pytest.mark.needs_ansible
def test_a_task_fails_for_a_spec_that_no_runtime_can_read(monkeypatch):
    from tests.unit.fakes.tasks import run_task

    host = stand_in(monkeypatch, docker_host(runs=False, dockerd="", containerd="", podman="4.3.1"))
    task = partial(run_task, "cdi_holds", assignments=[assign("a", GPU)])
    assert "No container could use a: podman 4.3.1 cannot use holds" in task(max_cdi_version="0.7.0")["msg"]
    assert host.text("/etc/cdi/bcd-a.json") is None
    assert task(max_cdi_version="0.5.0")["bound"] == ["a"]
