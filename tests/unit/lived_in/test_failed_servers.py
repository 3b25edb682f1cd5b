# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""No wait outlasts a workload that has failed for good, since the host fails anyway."""

from __future__ import annotations

import json
import time
from functools import partial
from math import inf

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.clients import compose
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.clients.model import Selection
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.clients.pause import pause_clients
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance import unverified
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance.abilities import Abilities
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance.paused import read_pause
from tests.unit.lived_in.host import NAME
from tests.unit.lived_in.maintenance import assert_done, driver_change
from tests.unit.lived_in.sections import on
from tests.unit.lived_in.steering import after
from tests.unit.lived_in.workloads import LISTENER, add

pytestmark = [pytest.mark.slow, pytest.mark.sampled]
DATABASE = "database.service"
APP = "app.service"
AT_ONCE = 30  # seconds


def add_service(host, unit, port=0):
    host.services.add(unit, active=True)
    pid = add(host, f"/system.slice/{unit}", unit.removesuffix(".service"))
    if port:
        host.put(f"/proc/{pid}/net/tcp", LISTENER.format(port=port))
        host.links[f"/proc/{pid}/fd/9"] = "socket:[4711]"


def timed(host, job, operation, damage):
    """Return the run, and the seconds from the damage after an operation to its end."""
    moments = []
    run = job(ready_timeout=300, hook=after(operation, lambda: (damage(), moments.append(host.now))))
    return run, host.now - moments[0]


def keep_starting(host, unit, seconds=inf):
    ready_at = host.now + seconds
    host.settle = lambda: host.services.state.update({unit: "active" if host.now > ready_at else "activating"})
    host.settle()


def edit_state(host, container, **state):
    path = f"{host.data_root}/containers/{container.id}/config.v2.json"
    config = json.loads(host.text(path))
    host.put(path, json.dumps({**config, "State": {**config["State"], **state}}))


@pytest.mark.parametrize("peer", [pytest.param("never listens", marks=pytest.mark.quick), "never starts"])
@on("slurm")
def test_a_failed_service_ends_the_wait_for_the_server_that_needs_it(host, site, peer):
    def damage():
        host.services.crash(DATABASE)
        if peer == "never starts":
            keep_starting(host, APP)

    add_service(host, DATABASE)
    add_service(host, APP, port=8000)
    reboot = partial(site.run, "reboot", request="2027-02", servers=["database", "app"])
    run, seconds = timed(host, reboot, "reboot", damage)
    assert seconds < AT_ONCE
    assert "The service database.service has failed." in run.stats["failed"][NAME]
    assert APP not in run.summary


@on("slurm")
def test_the_others_are_still_awaited_if_the_site_accepts_lost_servers(host, site):
    add_service(host, DATABASE)
    add_service(host, APP, port=8000)
    reboot = partial(site.run, "reboot", request="2027-02", servers=["database", "app"], ignore_lost="servers")
    run, _seconds = timed(host, reboot, "reboot", lambda: host.services.crash(DATABASE))
    assert_done(run)
    assert APP in run.summary


@on("slurm")
def test_a_failed_service_that_is_not_declared_ends_no_wait(host, site):
    add_service(host, DATABASE)
    add_service(host, APP)
    reboot = partial(site.run, "reboot", request="2027-02", servers=["app"])
    run, seconds = timed(host, reboot, "reboot", lambda: (host.services.crash(DATABASE), keep_starting(host, APP, 400)))
    assert f"{DATABASE} has failed" in run.stats["failed"][NAME]
    assert APP not in run.stats["failed"][NAME]
    assert seconds > 400


@on("docker")
def test_a_failed_service_ends_the_wait_for_a_restarted_container(host, site):
    def damage():
        host.services.crash(DATABASE)
        server.healthy_after = inf

    add_service(host, DATABASE)
    server = host.containers[1]
    server.health_check = ("CMD", "true")
    host.start(server)
    rollout = partial(driver_change(site), servers=["database"])
    run, seconds = timed(host, rollout, "gpu_verify", damage)
    assert seconds < 90  # bcd still looks after the containers that only it would start again
    assert "database.service has failed" in run.stats["failed"][NAME]


@on("slurm")
def test_a_failed_gpu_client_is_not_awaited(host, site):
    host.add_daemon(
        "render.service", lambda runs: host.open_gpus("render", runs, cgroup="/system.slice/render.service")
    )
    reboot = partial(site.run, "reboot", request="2027-02", restart_workloads=False)
    run, seconds = timed(host, reboot, "reboot", lambda: host.services.crash("render.service"))
    assert seconds < AT_ONCE
    assert "render.service ran on the GPUs before" in run.stats["failed"][NAME]


@pytest.mark.parametrize(
    ("error", "system", "is_final"),
    [
        ("port is already allocated", "running", True),
        ("port is already allocated", "starting", False),
        ("", "running", False),
    ],
)
@on("docker")
def test_a_container_has_failed_for_good_once_docker_could_not_start_it(host, site, error, system, is_final):
    def damage():
        host._halt(database)
        edit_state(host, database, ExitCode=128, Error=error)

    systemctl = host.programs["systemctl"]
    host.programs["systemctl"] = lambda host, argv: (
        Answer(0, f"{system}\n") if "is-system-running" in argv else systemctl(host, argv)
    )
    database = host.run_container("database", "postgres", "", "", restart="always")
    named = {"pause_containers": "notebook,llm-serve-1,transcoder", "restart_workloads": False, "stable_time": 5}
    reboot = partial(site.run, "reboot", request="2027-02", servers=["database"], **named)
    run, seconds = timed(host, reboot, "reboot", damage)
    assert (seconds < 300) == is_final
    assert "container database does not run" in run.stats["failed"][NAME]


@pytest.mark.parametrize(("started", "seconds"), [(0, 0), (-86400, compose.START_SECONDS)], ids=["ended", "not begun"])
@on("docker")
def test_compose_is_not_awaited_for_a_container_that_it_has_started_since_the_boot(host, started, seconds):
    model = host.run_container("model", "triton", "", "1", project="/site")
    proxy = host.run_container("proxy", "nginx", "", "", project="/site")
    workloads = {"containers": {"model": False, "proxy": False}, "rootless": [], "services": [], "guests": []}
    baseline = {"abilities": Abilities().record(), "failed": [], "workloads": workloads}
    record = {"playbook": "reboot", "boot_id": host.boot_id(), "subjects": [], "known": [], "baseline": baseline}
    unverified.FILE.save(host, record)
    pause_clients(host, Selection(containers=["model"]), "reboot")
    host.boot()
    host.put("/proc/uptime", "100.00 90.00\n")
    pid = add(host, "/system.slice/site.service", "docker compose up")
    host.links[f"/proc/{pid}/cwd"] = "/site"
    host.start(model)
    host._halt(proxy)
    edit_state(host, proxy, ExitCode=1, StartedAt=time.strftime("%FT%T.5Z", time.gmtime(host.time() + started)))

    began = host.now
    compose.await_start(host, read_pause(host))
    assert host.now - began == seconds
