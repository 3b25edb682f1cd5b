# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""One quick case for each of several safeguards of maintenance, checked only through the playbooks."""

from __future__ import annotations

from math import inf

import pytest

from tests.unit.fakes import sick_host
from tests.unit.lived_in.docker_server import DockerServer
from tests.unit.lived_in.host import NAME
from tests.unit.lived_in.kube_worker import TRAINING
from tests.unit.lived_in.maintenance import assert_done, driver_change, patch, snapshot
from tests.unit.lived_in.pool import Pool


def on(host):
    return pytest.mark.parametrize("host", [host], indirect=True)


def after(operation, effect):
    def hook(name, perform):
        result = perform()
        if name == operation:
            effect()
        return result

    return hook


@pytest.fixture
def pair(monkeypatch, tmp_path):
    return Pool("gpus", {"a": DockerServer(), "b": DockerServer()}, monkeypatch, tmp_path)


def test_patch_day_begins_no_host_after_its_window_has_closed(pair):
    """The clock starts at 00:00 UTC, and a boot takes two minutes."""
    before = snapshot(pair.hosts["b"])

    run = pair.run("reboot", request="2026-12", window="00:00-00:01 UTC")

    assert run.stats["proved"] == ["a"]
    assert "Its window is closed" in run.stats["left_out"]["b"]
    assert snapshot(pair.hosts["b"]) == before


@on("slurm")
def test_a_restore_stays_within_max_disruption(host, site, admin):
    units = {"gpu-sharing": {"mode": "mps", "replicas": 2}}
    admin.finish(units, admin.converge(units))
    assert host.machine.mps
    disable_mps = site.task_file("patch.yml", lambda: host.play(("systemctl", "disable", "bcd-mps.service")))

    run = site.run("reboot", request="2026-12", patch_tasks=disable_mps, bcd_converge_max_disruption="service")

    assert not host.machine.mps
    assert "max_disruption" in run.stats["failed"][NAME]


@pytest.mark.slow
@on("kubernetes")
def test_a_cured_host_loses_its_health_cordon(host, site):
    sick_host.configure(host, "[health]\ncordon = true\n")
    sick_host.xid(host, 0, 79)
    sick_host.check()
    assert host.is_cordoned

    run = site.run("reboot", if_needed=True)

    assert_done(run)
    assert not host.is_cordoned


@on("kubernetes")
def test_a_second_run_does_not_evict_the_job_that_the_first_waited_for(host, site):
    host.cluster.pods["default", TRAINING]["metadata"]["ownerReferences"][0]["kind"] = "Job"
    rollout = driver_change(site)
    rollout(keep_draining=True)
    assert host.is_cordoned
    started = site.clock.now

    run = rollout(job_timeout=3600)

    assert host.working
    assert host.faults() == []
    assert run.summary.endswith("_keep_draining=true")
    assert site.clock.now - started < 60
    assert site.admin.module("host_status")["rollout"]["phase"] == "planned"


@on("docker")
def test_a_training_run_inside_an_application_server_is_not_restarted(host, site):
    host.run_container("api", "python3", "", "1", computes=True, restart="always")
    pid = host.pids["python3"]
    host.put(f"/proc/{pid}/cmdline", "python3\0-m\0uvicorn\0main:app\0")
    host.put(f"/proc/{pid}/task/9999/comm", "pt_autograd_0\n")  # PyTorch's thread for gradients
    before = snapshot(host)

    run = driver_change(site)()

    assert snapshot(host) == before
    assert "container api" in run.stats["left_out"][NAME]
    assert "pause_containers=" not in run.summary


@pytest.mark.slow
@on("docker")
def test_an_unhealthy_server_fails_its_host_until_it_recovers(host, site):
    server = host.containers[1]
    server.health_check = ("CMD", "healthcheck")
    host.start(server)

    def break_server():
        server.healthy_after = inf

    patch_day = patch(site, ready_timeout=10)
    first = patch_day(hook=after("reboot", break_server))
    second = patch_day()

    assert "llm-serve-1 has not become healthy" in first.stats["failed"][NAME]
    assert "llm-serve-1 has not become healthy" in second.stats["failed"][NAME]

    server.healthy_after = 0

    assert_done(patch_day())


@pytest.mark.slow
@on("kubernetes")
def test_a_stranded_host_with_workloads_needs_a_place_in_the_budget(host, monkeypatch, tmp_path):
    pool = Pool("gpus", {"sick": host, "down": DockerServer()}, monkeypatch, tmp_path)
    sick_host.configure(host, "[health]\ncordon = true\n")
    sick_host.xid(host, 1, 79)
    sick_host.check()
    before = snapshot(host)

    def reach_only_the_sick_host(_name, perform):
        return perform() if pool.host is host else {"unreachable": True, "msg": "No route to host."}

    run = pool.run("reboot", if_needed=True, limit=["sick"], hook=reach_only_the_sick_host)

    assert snapshot(host) == before
    assert "is used up by down" in run.stats["left_out"]["sick"]
    assert "end the workloads" in run.stats["left_out"]["sick"]
