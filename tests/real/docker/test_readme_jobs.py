# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Two copies of the README's job.yml at once, beside a server whose hold is in the inventory.

The job's program runs until the test ends it. A file stands in for the kernel parameter. The tests run in their order.
"""

from __future__ import annotations

from concurrent.futures import FIRST_COMPLETED, ThreadPoolExecutor, wait
from contextlib import contextmanager

import pytest
import yaml

from tests.gpu.model import Machine
from tests.manual import FILES
from tests.real.busybox import archive
from tests.real.container import base_root, wait_until
from tests.real.docker.host import DockerHost
from tests.real.nvidia import container_gpus
from tests.real.systemd.playbooks import Login

MACHINE = Machine.from_products(["H100-80GB"] * 3, uvm=True)
FIRST, SECOND, SERVED = MACHINE.cards
SERVER = {"allocation_id": "server", "binding": "BINDING_HOLD", "devices": [{"id": "2"}], "env": ["TOKEN=dummy"]}
ENV_FILE = "/run/bcd/allocations/server.env"
PROGRAM = b"#!/bin/sh\nuntil [ -e /done ]; do sleep 0.1; done\nls /dev/nvidia[0-9]\n"


def converge(host, *holds):
    return Login(host).play("converge", bcd_converge_units={"container-toolkit": {}}, bcd_devices_assignments=holds)


@pytest.fixture(scope="module")
def host():
    options = container_gpus.options()
    options["covered"]["/proc/sys/vm/max_map_count"] = "65530\n"
    with DockerHost(name="gpu-01", **options) as host:
        container_gpus.plug_in(host, MACHINE)
        shell = (base_root() / "usr/bin/busybox").read_bytes()
        host.write("/opt/job.tar", archive({"bin/sh": shell, "usr/local/bin/nvidia-smi": PROGRAM}))
        host.run("docker import /opt/job.tar ubuntu; useradd guest; useradd --groups docker operator1")
        run = converge(host, SERVER)
        assert run.rc == 0, run.messages
        device = f"--device=bcd.dev/gpu={SERVED.uuid}"
        host.docker_run("server", "--restart=always", "--stop-timeout=0", f"--env-file={ENV_FILE}", device)
        yield host


def running_jobs(host):
    return host.run("docker ps --quiet --filter=ancestor=ubuntu").stdout.split()


@contextmanager
def jobs_on(host, *gpus):
    """Yield the future of a run of job.yml for each GPU. Afterwards, let their containers end."""
    with ThreadPoolExecutor() as pool:
        runs = [pool.submit(Login(host).play, yaml.safe_load(FILES["job.yml"]), gpu=gpu) for gpu in gpus]
        try:
            yield runs
        finally:
            while wait(runs, timeout=0.5).not_done:
                for container in running_jobs(host):
                    host.run("docker", "exec", container, "/bin/sh", "-c", ": >/done", check=False)


def printed(run):
    return [task["result"]["stdout"] for task in run.tasks if "cmd" in task["result"]]


def assert_server_has_its_gpu(host):
    assert host.docker_exec("server", "ls /dev/nvidia[0-9]").split() == [f"/dev/nvidia{SERVED.minor}"]
    assert host.run("ls /run/bcd/allocations").stdout.split() == ["server.env"]


def assert_env_is_private(host):
    assert "TOKEN=dummy" in host.run("cat", ENV_FILE, user="operator1").stdout
    assert "Permission denied" in host.run("cat", ENV_FILE, user="guest", check=False).stderr


def test_for_one_gpu_one_job_fails_before_its_container_starts(host):
    with jobs_on(host, 0, 0) as runs:
        [refused], [accepted] = wait(runs, timeout=300, return_when=FIRST_COMPLETED)
        wait_until(lambda: running_jobs(host), "the other job's container")
    assert refused.result().rc == 2
    assert f"{FIRST.uuid} is assigned to job_" in refused.result().messages
    assert printed(refused.result()) == []
    assert accepted.result().rc == 0, accepted.result().messages
    assert printed(accepted.result()) == [f"/dev/nvidia{FIRST.minor}"]


def test_for_two_gpus_both_jobs_finish_although_the_inventory_is_converged_meanwhile(host):
    with jobs_on(host, 0, 1) as runs:
        wait_until(lambda: len(running_jobs(host)) == 2, "both containers", timeout=300)
        meanwhile = converge(host, SERVER)
    assert meanwhile.rc == 0, meanwhile.messages
    assert meanwhile.changed == 0
    for run, card in zip(runs, (FIRST, SECOND)):
        assert run.result().rc == 0, run.result().messages
        assert printed(run.result()) == [f"/dev/nvidia{card.minor}"]


def test_the_server_restarts_afterwards_also_at_a_boot_and_its_env_stays_private(host):
    host.run("docker stop server")
    # systemd may otherwise end the new scope in place of the old one, which has the same name.
    wait_until(lambda: not host.run("systemctl list-units --no-legend 'docker-*.scope'").stdout, "the scope to end")
    host.run("docker start server")
    assert_server_has_its_gpu(host)
    assert_env_is_private(host)
    host.reboot()
    host.run("docker start server")
    assert_server_has_its_gpu(host)
    assert_env_is_private(host)


def test_the_servers_hold_is_released_only_once_its_container_has_stopped(host):
    run = converge(host)
    assert run.rc == 2
    assert "server: It cannot be released while container server is running" in run.messages
    host.run("docker stop server")
    assert converge(host).result["released"] == ["server"]
