# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The containers of a host that was set up without bcd keep their GPUs. The tests run in their order."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests import manual
from tests.real.nvidia.container_gpus import MACHINE
from tests.real.systemd.host_state import unit_property
from tests.real.systemd.playbooks import Login

TOOLKIT = "container-toolkit"
HELD = MACHINE.cards[1].uuid
HOLD = {"allocation_id": "training", "binding": "BINDING_HOLD", "devices": [{"id": HELD}]}
GPUS = {"gpus": ["nvidia0", "nvidia1"], "compose": ["nvidia0"], "index": ["nvidia0"], "held": ["nvidia1"]}


@pytest.fixture(scope="module", autouse=True)
def site(host):
    """Follow the toolkit's installation guide. The stand-in writes its spec as JSON, which is YAML too."""
    host.run("apt-get update && apt-get install --yes nvidia-container-toolkit")
    hook = Path(__file__).with_name("runtime_hook.py").read_text()
    host.write("/usr/bin/nvidia-container-runtime-hook", f"#!/usr/bin/python3\n{hook}", 0o755)
    config = {"runtimes": {"nvidia": {"args": [], "path": "nvidia-container-runtime"}}}
    if host.version < 28:
        config["features"] = {"cdi": True}
    host.write("/etc/docker/daemon.json", json.dumps(config))
    host.run("mkdir -p /etc/cdi; nvidia-ctk cdi generate --format=json --output=/etc/cdi/nvidia.yaml")
    host.run("systemctl restart docker")
    host.docker_run("index", "--device=nvidia.com/gpu=0")
    start_non_cdi_containers(host)


def start_non_cdi_containers(host):
    host.docker_run("gpus", "--gpus=all")
    request = {"driver": "nvidia", "count": 1, "capabilities": ["gpu"]}
    host.compose_up("compose", deploy={"resources": {"reservations": {"devices": [request]}}})


def gpus_after_restart(host, names=tuple(GPUS)):
    host.run("docker", "restart", *names)
    return {name: host.docker_exec(name, "ls /dev | grep 'nvidia[0-9]' || true").split() for name in names}


def converge(host, **settings):
    return Login(host).converge({TOOLKIT: settings})


@pytest.mark.matrix
def test_without_a_setting_a_later_container_gets_its_gpus(host):
    host.run("docker rm --force gpus compose")  # nothing on the host shows that anyone uses --gpus
    assert converge(host).state == "CONVERGED"
    start_non_cdi_containers(host)
    assert gpus_after_restart(host, ("gpus", "compose")) == {"gpus": GPUS["gpus"], "compose": GPUS["compose"]}


@pytest.mark.matrix
def test_every_container_restarts_with_its_gpu_after_the_readmes_example(host):
    units = manual.units_of("gpus.yml")
    del units["nvidia-driver"]  # this host's driver comes from no package
    daemon = unit_property(host, "docker", "InvocationID")
    assert Login(host).converge(units).state == "CONVERGED"
    [(_docker, _run, *options, _image, _program, _list)] = manual.commands("getting-started: Converge", "docker")
    host.docker_run("readme", *options)
    assert host.docker_exec("readme", "ls /dev | grep 'nvidia[0-9]'").split() == GPUS["gpus"]
    host.run("docker rm --force readme")

    more = {"gpu-settings": {"powerLimitWatts": 500}, "mig-layout": {"layout": "all-1g.10gb"}}
    run = Login(host).converge({**units, **more})
    assert run.rc == 2, run.messages
    assert list(run.pending) == ["mig-layout"]
    assert unit_property(host, "docker", "InvocationID") == daemon
    assert Login(host).hold([HOLD], 1)["bound"] == ["training"]
    host.docker_run("held", f"--device=bcd.dev/gpu={HELD}")
    assert gpus_after_restart(host) == GPUS
    host.reboot()
    assert gpus_after_restart(host) == GPUS


@pytest.mark.matrix
def test_cdi_only_waits_and_names_the_running_and_the_stopped_container(host):
    host.run("docker stop compose")
    run = converge(host, cdiOnly=True)
    [unit] = (unit for unit in run.result["units"] if unit["unit"] == TOOLKIT)
    assert sorted(unit["non_cdi_users"]) == ["Docker container compose", "Docker container gpus"]
    assert "Docker container compose" in run.pending[TOOLKIT]["Busy"]
    assert gpus_after_restart(host) == GPUS


@pytest.mark.matrix
def test_an_unused_host_is_closed_and_cdi_still_works(host):
    host.run("docker rm --force gpus compose")
    assert converge(host, cdiOnly=True).state == "CONVERGED"
    assert converge(host).state == "CONVERGED"
    host.docker_run("gpus", "--gpus=all")
    assert gpus_after_restart(host, ("gpus", "index", "held")) == {
        "gpus": [],
        "index": ["nvidia0"],
        "held": ["nvidia1"],
    }


@pytest.mark.matrix
def test_the_doctors_advice_gives_a_container_its_gpus_back(host):
    assert "Docker container gpus. Converge container-toolkit with cdiOnly: false" in str(
        Login(host).play("doctor").tasks
    )
    assert converge(host, cdiOnly=False).state == "CONVERGED"
    assert gpus_after_restart(host, ("gpus",)) == {"gpus": GPUS["gpus"]}
