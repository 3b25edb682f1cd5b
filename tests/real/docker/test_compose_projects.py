# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Real Compose projects answer through real proxies after maintenance, however the site starts them."""

from __future__ import annotations

import json
from itertools import cycle

import pytest

from tests.real.busybox import IMAGE
from tests.real.container import wait_until
from tests.real.docker.test_restart_workloads import GPU, INSTALL, NEW, NEWEST, converged_host, maintain, units
from tests.real.install import debian_root
from tests.real.systemd.host_state import unit_property

pytestmark = pytest.mark.matrix
DRIVERS = cycle((NEW, NEWEST))
REQUEST = {
    "resources": {"reservations": {"devices": [{"driver": "cdi", "device_ids": [GPU], "capabilities": ["gpu"]}]}}
}
NGINX = """daemon off; pid /pid; user root; events {}
http { access_log off; server { listen 80; location / { proxy_pass http://model:8000; } } }
"""
PROXIES = {
    "nginx": ("/usr/sbin/nginx -e stderr -c /site/nginx", NGINX),
    "haproxy": ("/usr/sbin/haproxy -W -db -f /site/haproxy", "listen web\nbind :80\nserver model model:8000\n"),
}
SERVE = "echo 'sleep 20; echo answer > /index.html; httpd -f -p 8000; exit' > /server.sh"
NEEDS_MODEL = {"model": {"condition": "service_healthy"}}
STARTS = {
    "detached": "Type=oneshot\nRemainAfterExit=yes\nExecStart=docker compose up -d\nExecStop=docker compose down",
    "attached": "ExecStart=docker compose up\nExecStop=docker compose down\nRestart=always",
    "aborts": "ExecStart=docker compose up --abort-on-container-exit\nExecStop=docker compose down",
    "kept": "ExecStart=docker compose up",
}


def service(name, script, **settings):
    common = {"image": IMAGE, "pull_policy": "never", "stop_signal": "SIGKILL"}
    return {name: {**common, "container_name": name, "command": ["/bin/sh", "-c", script], **settings}}


def model():
    check = {"test": "cat /index.html", "interval": "2s", "retries": 60}
    return service("model", f"rm -f /index.html; {SERVE}; exec /bin/sh /server.sh", deploy=REQUEST, healthcheck=check)


def proxy(name):
    volumes = [f"/proxies{path}:{path}:ro" for path in ("/usr", "/lib", "/lib64", "/etc/passwd", "/etc/group")]
    script = f"mkdir -p /var/lib/nginx; exec {PROXIES[name][0]}"
    return service(name, script, volumes=[*volumes, "/site:/site"], depends_on=NEEDS_MODEL)


@pytest.fixture(scope="module")
def machine():
    with converged_host({"/proxies": debian_root("proxies", "trixie", tuple(PROXIES))}) as running:
        for name, (_command, config) in PROXIES.items():
            running.write(f"/site/{name}", config)
        yield running


@pytest.fixture
def host(machine):
    yield machine
    machine.run("systemctl disable --now site", check=False)
    machine.run("cd /site; docker compose down")


def answers(host, name, port=80):
    request = f"wget -q -O - http://127.0.0.1:{port}/"
    return host.run("docker", "exec", name, "/bin/sh", "-c", request, check=False).stdout == "answer\n"


def address(host, name):
    return host.run("docker", "inspect", "--format={{.NetworkSettings.Networks.site_default.IPAddress}}", name).stdout


def finish(host, playbook, **variables):
    messages = maintain(host, playbook, **variables).messages
    assert "nothing is left to do" in messages, messages
    return messages


def change_driver(host):
    return finish(host, "rollout", bcd_converge_units=units(version=next(DRIVERS)))


def test_proxies_find_the_model_after_its_pause(host):
    notebook = service("notebook", "sleep 9999", deploy=REQUEST)
    host.write("/site/compose.yml", json.dumps({"services": model() | notebook | proxy("nginx") | proxy("haproxy")}))
    host.run("cd /site; docker compose up -d notebook; docker compose up -d")
    before = address(host, "model")
    assert "Reloaded" not in change_driver(host)
    assert address(host, "model") == before

    host.run("docker rm --force notebook")  # whose address is the lowest
    assert "Reloaded (1): host: container haproxy, container nginx." in change_driver(host)
    assert address(host, "model") != before
    assert [name for name in PROXIES if not answers(host, name)] == []


def test_a_worker_that_exits_without_its_model_is_started_again(host):
    script = "while wget -q -O /dev/null http://model:8000/; do sleep 1; done; exit 1"
    worker = service("worker", script, depends_on=NEEDS_MODEL)
    host.write("/site/compose.yml", json.dumps({"services": model() | worker}))
    host.run("cd /site; docker compose up -d")
    change_driver(host)
    assert "worker" in host.run("docker ps --format={{.Names}}").stdout.split()


@pytest.mark.parametrize(("start", "is_alone"), [*((start, False) for start in STARTS), ("attached", True)])
def test_a_project_that_a_service_starts(host, start, is_alone):
    services, entrance = (model(), ("model", 8000)) if is_alone else (model() | proxy("nginx"), ("nginx",))
    host.write("/site/compose.yml", json.dumps({"services": services}))
    unit = f"[Unit]\nAfter=docker.service\n[Service]\nWorkingDirectory=/site\n{STARTS[start]}\n{INSTALL}"
    host.write("/etc/systemd/system/site.service", unit)
    host.run("systemctl enable --now site")
    wait_until(lambda: answers(host, *entrance) and "(healthy)" in host.run("docker ps").stdout, "the model")

    finish(host, "reboot", bcd_reboot_request=f"{start}-{is_alone}")
    assert answers(host, *entrance)
    change_driver(host)
    assert answers(host, *entrance)
    assert [unit_property(host, "site", key) for key in ("ActiveState", "NRestarts")] == ["active", "0"]
