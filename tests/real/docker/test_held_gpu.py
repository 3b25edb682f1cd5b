# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The playbook `converge` prepares a host and holds a GPU, which containers then get. The tests run in their order."""

from __future__ import annotations

import json

import pytest

from tests.real.nvidia.container_gpus import COMMON_NODES, MACHINE
from tests.real.systemd.host_state import unit_property
from tests.real.systemd.playbooks import Login

OTHER, HELD = MACHINE.cards
DEVICE = f"bcd.dev/gpu={HELD.uuid}"
UNITS = {"gpu-settings": {"powerLimitWatts": 500}, "container-toolkit": {}}
HOLD = {"allocation_id": "training", "binding": "BINDING_HOLD", "devices": [{"id": HELD.uuid}]}

pytestmark = pytest.mark.usefixtures("first_run")


def converge(host, *holds):
    run = Login(host).play("converge", bcd_converge_units=UNITS, bcd_devices_assignments=holds)
    assert run.rc == 0, run.messages
    states = [task["result"]["section"]["state"] for task in run.tasks if "section" in task["result"]]
    assert states == ["CONVERGED", "CONVERGED"], run.tasks
    return run


@pytest.fixture(scope="module")
def first_run(host):
    return converge(host, HOLD)


def assert_has_only_the_held_gpu(host, name):
    assert set(host.docker_exec(name, "ls /dev/nvidia*").split()) == {f"/dev/nvidia{HELD.minor}", *COMMON_NODES}
    # Docker gives a device's variables to the main process, but not to those of `docker exec`.
    environment = host.docker_exec(name, "cat /proc/1/environ").split("\0")
    assert "BCD_ALLOCATION_ID=training" in environment
    assert f"NVIDIA_VISIBLE_DEVICES={HELD.uuid}" in environment
    # An open that the cgroup allows finds no driver behind the node.
    assert "No such device" in host.docker_exec(name, f"! cat /dev/nvidia{HELD.minor} 2>&1")
    open_other = f"mknod /dev/other c 195 {OTHER.minor}; cat /dev/other 2>&1; rm /dev/other"
    assert "Operation not permitted" in host.docker_exec(name, open_other)


def test_one_run_configures_the_gpus_and_docker_and_binds_the_hold(host, first_run):
    assert first_run.result["bound"] == ["training"]
    assert "NVIDIA System Management Interface -- v550." in host.run("nvidia-smi --help").stdout
    assert host.run("nvidia-smi --query-gpu=power.limit --format=csv,noheader").stdout == "500.00 W\n" * 2
    info = json.loads(host.run("docker info --format=json").stdout)
    assert int(info["ServerVersion"].partition(".")[0]) == host.version
    assert info["CgroupVersion"] == "2"
    assert info["CgroupDriver"] == "systemd"
    assert "nvidia" in info["Runtimes"]


def test_a_container_gets_only_the_held_gpu(host):
    host.docker_run("job", f"--device={DEVICE}")
    assert_has_only_the_held_gpu(host, "job")


def test_a_compose_service_gets_only_the_held_gpu(host):
    request = {"driver": "cdi", "device_ids": [DEVICE], "capabilities": ["gpu"]}
    host.compose_up("serve", deploy={"resources": {"reservations": {"devices": [request]}}})
    assert_has_only_the_held_gpu(host, "serve")


def test_a_gpu_without_a_hold_cannot_be_requested(host):
    with pytest.raises(RuntimeError, match="unresolvable CDI devices"):
        host.docker_run("other", f"--device=bcd.dev/gpu={OTHER.uuid}")


def test_a_second_run_changes_nothing_and_the_containers_keep_their_gpu(host):
    before = unit_property(host, "docker", "InvocationID")
    assert converge(host, HOLD).changed == 0
    assert unit_property(host, "docker", "InvocationID") == before
    for name in ("job", "serve"):
        assert_has_only_the_held_gpu(host, name)


def test_a_container_has_its_gpu_after_a_reboot(host):
    host.reboot()
    host.run("docker start job")
    assert_has_only_the_held_gpu(host, "job")


def test_a_released_gpu_cannot_be_requested(host):
    host.run("docker rm --force job serve")
    assert converge(host).result["released"] == ["training"]
    with pytest.raises(RuntimeError, match="unresolvable CDI devices"):
        host.docker_run("late", f"--device={DEVICE}")
