# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""With the README's switch, real Docker restarts a declared server, and other projects and Swarm are left alone."""

from __future__ import annotations

import re

import pytest

from tests.real.busybox import IMAGE
from tests.real.container import wait_until
from tests.real.docker.test_compose_projects import PROXIES
from tests.real.docker.test_restart_workloads import GPU, NEW, NEWEST, converged_host, maintain, units
from tests.real.install import debian_root

# A plain file stands in for CUDA's device node, which opens only with a driver.
CUDA = "rm -f /dev/nvidia-uvm; exec 3>/dev/nvidia-uvm"
MAIN = """
import http.server, subprocess, sys

class Handler(http.server.SimpleHTTPRequestHandler):
    def do_POST(self):
        subprocess.Popen([sys.executable, "train.py"], pass_fds=[3])
        self.do_GET()

http.server.HTTPServer(("", 8000), Handler).serve_forever()
"""
TRAIN = "import os, time\nwhile not os.path.exists('/trained'):\n    time.sleep(0.1)\n"
NGINX = "daemon off; pid /pid; user root; events {} http { access_log off; server { listen 80; return 200 TEXT; } }"


@pytest.fixture(scope="module")
def host():
    with converged_host({"/proxies": debian_root("proxies", "trixie", tuple(PROXIES))}) as running:
        yield running


def start(host, name, network, script, *options):
    options += (f"--name={name}", f"--network={network}", "--volume=/site:/site", "--workdir=/site")
    host.run("docker", "run", "--detach", "--stop-signal=KILL", *options, IMAGE, "/bin/sh", "-c", script)


def start_nginx(host, name, network):
    volumes = [f"--volume=/proxies{path}:{path}:ro" for path in ("/usr", "/lib", "/lib64", "/etc/passwd", "/etc/group")]
    start(host, name, network, f"mkdir -p /var/lib/nginx; exec {PROXIES['nginx'][0]}", *volumes)
    wait_until(lambda: fetch(host, name), "nginx")


def fetch(host, name, port=80, option=""):
    return host.docker_exec(name, f"wget -q -O - {option} http://127.0.0.1:{port}/ || true")


def roll_out(host, version, *options, **variables):
    change = {"bcd_converge_units": units(version=version), "bcd_maintenance_drain_timeout": 20}
    return maintain(host, "rollout", *options, **change, **variables).messages


@pytest.mark.matrix
def test_a_labelled_server_is_restarted_unless_it_trains_and_no_proxy_is_reloaded(host):
    for name, text in {"main.py": MAIN, "train.py": TRAIN, "nginx": NGINX.replace("TEXT", "live")}.items():
        host.write(f"/site/{name}", text)
    host.run("docker network create studio; docker network create shop")
    start_nginx(host, "front", "studio")
    start_nginx(host, "shop", "shop")
    start(host, "cart", "shop", "sleep 9999")
    host.write("/site/nginx", NGINX.replace("TEXT", "draft"))
    python = [f"--volume={path}:/host{path}:ro" for path in ("/usr/bin", "/usr/lib")]
    python += [f"--volume={path}:{path}:ro" for path in ("/lib", "/lib64")]
    options = (f"--device={GPU}", "--label=bcd.dev/workload=server", *python)
    start(host, "studio", "studio", f"{CUDA}; exec /host/usr/bin/python3 main.py", *options)
    wait_until(lambda: fetch(host, "studio", 8000), "the server")

    fetch(host, "studio", 8000, "--post-data=go")
    assert "train.py looks like" in roll_out(host, NEW, rc=2)
    assert "train.py" in host.run("docker top studio").stdout

    host.docker_exec("studio", "touch /trained")
    messages = roll_out(host, NEW)
    assert "Changed and verified (1)" in messages
    assert f"libnvidia-ml.so.{NEW} " in host.docker_exec("studio", "cat /proc/mounts")
    assert fetch(host, "studio", 8000)
    assert "May reload (1): host: container front, if" in messages
    assert fetch(host, "front") == "live"
    assert fetch(host, "shop") == "live"


@pytest.mark.matrix
def test_a_job_without_a_gpu_blocks_the_reboot_and_an_unknown_program_starts_over(host):
    host.run("docker ps --quiet | xargs -r docker rm --force")
    host.write("/site/import_invoices.sh", "echo started >> /site/imports\nwhile sleep 1; do :; done\n")
    start(host, "invoices", "none", "exec /bin/sh import_invoices.sh")
    start(host, "web", "none", "exec httpd -f -p 8000")
    start(host, "backup", "none", "sleep 9999", "--label=bcd.dev/workload=job")

    assert "these jobs: container backup" in maintain(host, "reboot", rc=2, bcd_reboot_request="jobs").messages
    assert "sleep" in host.run("docker top backup").stdout

    host.run("docker stop backup")
    messages = maintain(host, "reboot", bcd_reboot_request="jobs").messages
    assert host.read("/site/imports") == "started\nstarted\n"
    assert re.search(r"Started over \(1\): host: \w+ import_invoices.sh in container invoices\.", messages)
    assert "Start again after a reboot (1): host: container web." in messages


def replicas(host, service):
    return host.run(f"docker ps --quiet --filter=label=com.docker.swarm.service.name={service}").stdout.split()


@pytest.mark.matrix
def test_a_swarm_service_keeps_its_replicas(host, tmp_path):
    host.run("docker ps --quiet | xargs -r docker rm --force; docker swarm init --advertise-addr=127.0.0.1")
    create = ("docker", "service", "create", "--detach", "--no-resolve-image", "--network=host", "--stop-signal=KILL")
    serve = f"{CUDA}; echo 'httpd -f -p 8000; exit' > /server.sh; exec /bin/sh /server.sh"
    gpu = "--mount=type=bind,source=/dev/nvidia0,target=/dev/nvidia0"
    host.run(*create, "--name=model", gpu, "--container-label=bcd.dev/workload=server", IMAGE, "/bin/sh", "-c", serve)
    host.run(*create, "--name=web", IMAGE)
    wait_until(lambda: replicas(host, "model") and replicas(host, "web"), "the tasks")
    before = replicas(host, "model")

    messages = roll_out(host, NEWEST, rc=2)
    assert replicas(host, "model") == before
    assert "bcd_maintenance_drain_tasks" in messages

    files = {}
    for kind, availability in (("drain", "drain"), ("resume", "active")):
        path = tmp_path / f"{kind}.yml"
        path.write_text(f"- shell: docker node update --availability {availability} $(docker node ls --quiet)\n")
        files[f"bcd_maintenance_{kind}_tasks"] = str(path)
    assert "nothing is left to do" in roll_out(host, NEWEST, **files)
    wait_until(lambda: replicas(host, "model") and replicas(host, "web"), "the new tasks")
    assert len(replicas(host, "model")) == 1

    host.run("docker service rm model")
    wait_until(lambda: not replicas(host, "model"), "the end of the task")
    assert "nothing is left to do" in maintain(host, "reboot", bcd_reboot_request="swarm").messages
    wait_until(lambda: replicas(host, "web"), "the task after the boot")
    assert len(replicas(host, "web")) == 1
