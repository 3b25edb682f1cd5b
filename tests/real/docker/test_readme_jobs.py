# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Copies of the README's job.yml at once, beside a server whose hold is in the inventory.

The job's program runs until the test ends it. A file stands in for the kernel parameter. The tests run in their order.
"""

from __future__ import annotations

import json
import os
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import contextmanager
from itertools import pairwise

import pytest
import yaml

from tests.gpu.model import Machine
from tests.manual import FILES
from tests.real.busybox import archive
from tests.real.container import ansible_environment, base_root, wait_until
from tests.real.docker.host import DockerHost
from tests.real.nvidia import container_gpus
from tests.real.systemd.playbooks import Login

MACHINE = Machine.from_products(["H100-80GB"] * 3, uvm=True)
FIRST, SECOND, SERVED = MACHINE.cards
SERVER = {"allocation_id": "server", "binding": "BINDING_HOLD", "devices": [{"id": "2"}], "env": ["TOKEN=dummy"]}
ENV_FILE = "/run/bcd/allocations/server.env"
# Over ssh, Ctrl-C does not reach the container. Here it does.
PROGRAM = b"#!/bin/sh\ntrap '' INT\nuntil [ -e /done ]; do sleep 0.1; done\nls /dev/nvidia[0-9]\n"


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


def readme_job(*before_container):
    """Return the README's play with the manual's `until`, and with these tasks between the bind and the container."""
    [play] = yaml.safe_load(FILES["job.yml"])
    block = play["tasks"][-1]["block"]
    block[0].update({"register": "held", "until": "held is succeeded", "retries": 200, "delay": 2})
    block[1:1] = before_container
    return [play]


def end_containers(host):
    for container in running_jobs(host):
        host.run("docker", "exec", container, "/bin/sh", "-c", ": >/done", check=False)


@contextmanager
def jobs(host, count):
    """Yield the futures of that many runs of the job. Afterwards, let their containers end."""
    with ThreadPoolExecutor(count) as pool:
        runs = [pool.submit(Login(host).play, readme_job()) for _run in range(count)]
        try:
            yield runs
        finally:
            while wait(runs, timeout=0.5).not_done:
                end_containers(host)


def interrupt(host, play, is_due, folder):
    """Run the play, and press Ctrl-C once `is_due` returns true."""
    (folder / "play.json").write_text(json.dumps(play))
    (folder / "hosts.json").write_text(json.dumps({"all": {"hosts": {host.name: host.variables()}}}))
    command = ["ansible-playbook", "--inventory", folder / "hosts.json", folder / "play.json"]
    with subprocess.Popen(command, env=ansible_environment(), stdin=subprocess.DEVNULL, start_new_session=True) as run:
        try:
            wait_until(is_due, "the moment to interrupt the job", timeout=300)
        finally:
            os.killpg(run.pid, signal.SIGINT)
    assert run.returncode != 0


def containers_of(run):
    return [task["result"] for task in run.tasks if "cmd" in task["result"]]


def assert_server_has_its_gpu(host):
    assert host.docker_exec("server", "ls /dev/nvidia[0-9]").split() == [f"/dev/nvidia{SERVED.minor}"]
    assert host.run("ls /run/bcd/allocations").stdout.split() == ["server.env"]


def assert_env_is_private(host):
    assert "TOKEN=dummy" in host.run("cat", ENV_FILE, user="operator1").stdout
    assert "Permission denied" in host.run("cat", ENV_FILE, user="guest", check=False).stderr


def test_five_jobs_share_two_gpus_although_the_inventory_is_converged_meanwhile(host):
    with jobs(host, 5) as runs:
        wait_until(lambda: len(running_jobs(host)) == 2, "two containers", timeout=300)
        meanwhile = converge(host, SERVER)
        assert len(running_jobs(host)) == 2
    assert meanwhile.rc == 0, meanwhile.messages
    assert meanwhile.changed == 0
    turns = {f"/dev/nvidia{card.minor}": [] for card in (FIRST, SECOND)}
    for run in runs:
        assert run.result().rc == 0, run.result().messages
        [container] = containers_of(run.result())
        turns[container["stdout"]].append((container["start"], container["end"]))
    for times in turns.values():
        assert all(end < start for (_start, end), (start, _end) in pairwise(sorted(times)))


@pytest.mark.matrix
def test_later_jobs_get_the_gpus_of_interrupted_ones(host, tmp_path):
    def briefly(play):
        return json.loads(json.dumps(play).replace('"10m"', '"20s"'))

    def holds():
        return host.run("ls /run/bcd/allocations").stdout.split()

    interrupt(host, briefly(readme_job()), lambda: running_jobs(host), tmp_path)
    [survivor] = running_jobs(host)
    interrupt(host, briefly(readme_job({"ansible.builtin.wait_for": {}})), lambda: len(holds()) == 3, tmp_path)
    with jobs(host, 2) as runs:
        wait_until(lambda: len(running_jobs(host)) == 2, "a job on the GPU whose container never started", timeout=300)
        assert len({host.docker_exec(name, "ls /dev/nvidia[0-9]") for name in running_jobs(host)}) == 2
        host.docker_exec(survivor, ": >/done")
        wait_until(lambda: len(set(running_jobs(host)) - {survivor}) == 2, "a job on the other GPU", timeout=300)
    assert [run.result().rc for run in runs] == [0, 0]
    assert holds() == ["server.env"]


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
