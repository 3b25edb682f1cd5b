# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A pause lasts through a boot of real systemd and Docker, and its end restores what was there."""

from __future__ import annotations

import pytest

from tests.real.busybox import IMAGE
from tests.real.docker.host import DockerHost
from tests.real.systemd.host_state import unit_property
from tests.real.systemd.playbooks import Login

pytestmark = pytest.mark.matrix

POLICIES = {"always": "always", "retries": "on-failure:5", "unless": "unless-stopped", "once": "no"}
SERVICE = "[Unit]\n{}\n[Service]\nExecStart={}\nRestart=always\n[Install]\nWantedBy=multi-user.target\n"
SLEEP = "/bin/sleep 1000"
WRAPPER = f"/usr/bin/docker run --rm --network=none --name wrapped {IMAGE}\nExecStop=/usr/bin/docker kill wrapped"
SERVICES = {
    "ollama": SERVICE.format("", SLEEP),
    "ollama-proxy": SERVICE.format("BindsTo=ollama.service\nAfter=ollama.service", SLEEP),
    "vllm": SERVICE.format("After=docker.service", WRAPPER),
    "netdata": SERVICE.format("", f"/bin/sh -c 'exec {SLEEP} 3>/dev/nvidia0'"),
    "portal": SERVICE.format("Wants=ollama.service", SLEEP),
}


def maintain(host, request, **arguments):
    tasks = [{"bettercompute.bcd._maintenance": {"request": request, "arguments": arguments}}]
    Login(host).play([{"hosts": "all", "gather_facts": False, "tasks": tasks}])


def running(host):
    services = {name for name in SERVICES if unit_property(host, name, "ActiveState") == "active"}
    return services | set(host.run("docker ps --format={{.Names}}").stdout.split())


def settings(host):
    files = host.run("find /etc/systemd/system ! -type d | sort").stdout
    return files, host.run("docker", "inspect", "--format={{json .HostConfig.RestartPolicy}}", *POLICIES).stdout


def test_a_pause_lasts_through_a_boot_and_then_restores_everything():
    with DockerHost() as host:
        for name, text in SERVICES.items():
            host.write(f"/etc/systemd/system/{name}.service", text)
        host.run("systemctl", "enable", "--now", *SERVICES)
        for name, policy in {**POLICIES, "web": "always"}.items():
            host.docker_run(name, f"--restart={policy}", "--stop-timeout=0")
        host.docker_run("scratch", "--rm", "--stop-timeout=0")
        before = settings(host)

        selection = {"services": ["ollama", "vllm"], "containers": [*POLICIES, "scratch"]}
        maintain(host, "pause_clients", selection=selection, playbook="rollout")
        assert running(host) == {"portal", "web", "scratch"}

        host.reboot()
        assert running(host) == {"portal", "web"}

        maintain(host, "restore_clients", timeouts={"stable_time": 0, "ready_timeout": 0, "playbook": "rollout"})
        assert running(host) == {*SERVICES, *POLICIES, "web", "wrapped"}
        assert settings(host) == before
        assert not host.exists("/var/lib/bcd-hostconfig/paused.json")
