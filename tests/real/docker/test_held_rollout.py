# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Held containers go through driver changes by real apt. The tests run in their order.

The driver's packages, modprobe and nvidia-smi are stand-ins here. There is no libcuda, so the GPU is not tested.
"""

from __future__ import annotations

import re

import pytest

from tests.real.busybox import IMAGE
from tests.real.container import wait_until
from tests.real.docker.host import DockerHost
from tests.real.systemd import gpu_container
from tests.real.systemd.host_state import unit_property
from tests.real.systemd.nvidia_packages import LIBRARIES
from tests.real.systemd.playbooks import Login

OLD, NEW, NEWEST = "580.95.05", "580.105.08", "590.44.01"
DEVICE = f"--device=bcd.dev/gpu={gpu_container.UUID}"
HOLD = {"allocation_id": "serve", "binding": "BINDING_HOLD", "devices": [gpu_container.UUID], "limits": {}}
SERVICE = "[Service]\nExecStart=/opt/serve\nExecStop=/usr/bin/docker kill wrapped\n"


def units(version):
    return {"nvidia-driver": {"version": version, "open": True}, "container-toolkit": {}}


def converge(host, version):
    run = Login(host).play("converge", bcd_converge_units=units(version), bcd_devices_assignments=[HOLD])
    assert run.result.get("bound") == ["serve"], run.messages


def roll_out(host, version, **variables):
    return Login(host).play("rollout", bcd_converge_units=units(version), bcd_rollout_verify_gpus=False, **variables)


def next_settings(run):
    return dict(re.findall(r"-e (bcd_\w+)=(\w+)", run.messages.partition("Next: ")[2].partition("Or, ")[0]))


def assert_has_gpu(host, name, version):
    assert version in host.read("/proc/driver/nvidia/version")
    assert f"{LIBRARIES}/libnvidia-ml.so.{version} " in host.docker_exec(name, "cat /proc/mounts")
    assert "BCD_ALLOCATION_ID=serve" in host.docker_exec(name, "cat /proc/1/environ")
    # An open that the cgroup allows finds no driver behind the node.
    assert "No such device" in host.docker_exec(name, "! cat /dev/nvidia0 2>&1")
    assert unit_property(host, "bcd-alloc-serve.slice", "ActiveState") == "active"


@pytest.fixture(scope="module")
def host():
    with DockerHost(**gpu_container.options()) as running:
        gpu_container.plug_in(running)
        converge(running, OLD)
        running.docker_run("held", "--restart=always", "--stop-timeout=0", DEVICE)
        yield running


def test_a_rollout_gives_a_held_container_the_new_driver(host):
    run = roll_out(host, NEW)
    assert "nothing is left to do" in run.messages, run.messages
    assert_has_gpu(host, "held", NEW)


@pytest.mark.matrix
def test_a_rollback_gives_it_the_earlier_driver(host, tmp_path):
    tasks = tmp_path / "verify.yml"
    library = f"{LIBRARIES}/libnvidia-ml.so.{NEW}"  # an earlier mount leaves an empty file
    tasks.write_text(f"- ansible.builtin.command: docker exec held /bin/sh -c '[ -s {library} ]'\n")
    given = {
        "pause_containers": "held",
        "rollback": True,
        "stable_time": 5,
        "verify_tasks": str(tasks),
    }
    run = roll_out(host, NEWEST, **{f"bcd_rollout_{name}": value for name, value in given.items()})
    assert "rolled back and verified" in run.messages, run.messages
    assert NEWEST in host.read("/var/log/dpkg.log")
    assert_has_gpu(host, "held", NEW)
    assert host.run("docker inspect --format={{.HostConfig.RestartPolicy.Name}} held").stdout == "always\n"


@pytest.mark.matrix
def test_a_service_whose_hold_was_released_gets_it_back_on_the_failed_host(host):
    host.write("/opt/serve", f"#!/bin/sh\nexec docker run --rm --network=none --name wrapped {DEVICE} {IMAGE}\n", 0o755)
    host.write("/etc/systemd/system/serve.service", SERVICE)
    host.run("docker rm --force held; systemctl start serve")
    wait_until(lambda: "wrapped" in host.run("docker ps").stdout, "the service's container")
    as_role = {"BCD_TASK_IS_PRIVATE": "1"}
    assert Login(host).hold([], None, as_role, node_spec="given")["released"] == ["serve"]  # nothing else would
    failed = roll_out(host, NEWEST, bcd_rollout_retry=True, bcd_rollout_pause_services="serve")
    assert "Assign its hold again" in failed.messages, failed.messages
    converge(host, NEWEST)
    run = roll_out(host, NEWEST, **next_settings(failed))
    assert "nothing is left to do" in run.messages, run.messages
    assert_has_gpu(host, "wrapped", NEWEST)
