# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A declared server without a GPU runs again, or its host fails. tests/real/systemd has the real programs."""

from __future__ import annotations

from functools import partial

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance.unverified import saved_baseline
from tests.unit.fakes.sick_host import xid
from tests.unit.fakes.systemd import IDLE
from tests.unit.lived_in.docker_server import DockerServer
from tests.unit.lived_in.host import NAME
from tests.unit.lived_in.maintenance import assert_done, driver_change
from tests.unit.lived_in.pool import Pool
from tests.unit.lived_in.sections import on
from tests.unit.lived_in.steering import after
from tests.unit.lived_in.workloads import add, changing, line

pytestmark = [pytest.mark.slow, on("docker"), pytest.mark.sampled]
NGINX = "nginx.service"
CLUSTER = "postgresql@17-main.service"
LABEL = {"bcd.dev/workload": "server"}


@pytest.fixture
def reboot(host, site):
    host.services.add(NGINX, active=True)
    add(host, f"/system.slice/{NGINX}", "nginx")
    return partial(site.run, "reboot", request="2027-02", servers=["nginx"], ready_timeout=20, stable_time=10)


def failing(host, unit, operation="reboot"):
    return after(operation, lambda: host.services.crash(unit))


@pytest.mark.parametrize("fix", [pytest.param("repair", marks=pytest.mark.quick), "accept"])
def test_a_server_that_fails_at_the_boot_stops_its_pool_in_every_run(host, monkeypatch, tmp_path, fix):
    other = DockerServer()
    for member in (host, other):
        member.put("/run/reboot-required", "")
    host.services.add(NGINX, active=True)
    patch = partial(Pool("web", {"a": host, "b": other}, monkeypatch, tmp_path).run, "patch", max_unavailable=2)
    boots = other.boots

    for run in (patch(servers=["nginx"], hook=failing(host, NGINX)), patch()):
        assert "The service nginx.service has failed. Check journalctl -u nginx.service" in run.stats["failed"]["a"]
        assert "ignore_lost: [servers]" in run.summary
        assert "Did not come back" not in run.summary
    assert other.boots == boots

    if fix == "repair":
        host.services.start(NGINX)
    assert not patch(servers=["nginx"], ignore_lost=["servers"] if fix == "accept" else []).has_failed
    assert host.boots == other.boots == boots + 1


@pytest.mark.parametrize("pattern", ["postgresql", "*"])
def test_a_server_includes_its_parts(host, reboot, pattern):
    host.services.add("postgresql.service", active=True)
    host.services.add(CLUSTER, f"[Unit]\nPartOf=postgresql.service\n{IDLE}")
    host.services.start(CLUSTER)
    add(host, f"/system.slice/system-postgresql.slice/{CLUSTER}", "postgres")
    assert f"{CLUSTER} has failed" in reboot(servers=[pattern], hook=failing(host, CLUSTER)).stats["failed"][NAME]


def test_a_star_covers_a_server_that_the_default_target_wants(host, reboot):
    wants = "/etc/systemd/system/{}.target.wants/" + NGINX
    host.links[wants.format("default")] = host.links.pop(wants.format("multi-user"))
    records = []
    hook = after("save_baseline", lambda: records.append(saved_baseline(host)))
    reboot(servers=["*"], hook=hook)
    assert f"service {NGINX}" in records[0]["servers"]


def test_a_server_that_was_down_may_stay_down(host, reboot):
    host.services.crash(NGINX)
    assert_done(reboot(hook=failing(host, NGINX)))


def test_a_star_lets_a_workload_end(host, reboot):
    host.run_container("build", "make", "", "", is_removed_on_exit=True)
    assert_done(reboot(servers=["*"], hook=after("reboot", lambda: host.services.stop(NGINX))))


@pytest.mark.parametrize(("seconds", "text"), [(400, "Rebooted and verified (1)"), (9999, "is still starting")])
def test_a_slow_start_is_awaited(host, reboot, seconds, text):
    def start_slowly():
        ready_at = host.now + seconds
        host.settle = lambda: host.services.state.update({NGINX: "active" if host.now > ready_at else "activating"})

    assert text in reboot(hook=after("reboot", start_slowly)).summary


def test_a_star_awaits_a_start_that_fails_late(host, reboot):
    def start_slowly():
        fails_at = host.now + 400
        host.settle = lambda: host.services.state.update({NGINX: "failed" if host.now > fails_at else "activating"})

    assert "nginx.service has failed" in reboot(servers=["*"], hook=after("reboot", start_slowly)).summary


def test_the_preview_warns_of_a_server_that_is_not_enabled(host, reboot):
    host.services.disable(NGINX)
    assert "Enable each such server, or its host fails." in line(
        reboot(check=True), "Will not come back after a reboot"
    )
    assert "nginx.service does not run" in reboot().stats["failed"][NAME]


def test_a_labelled_container_without_a_restart_policy_needs_the_switch(host, reboot):
    database = host.run_container("database", "postgres", "", "", labels=LABEL)
    assert_done(reboot(request="2027-01"))
    named = {"restart_workloads": False, "pause_containers": "notebook,llm-serve-1,transcoder"}
    assert "container database does not run" in reboot(**named).stats["failed"][NAME]
    host.start(database)
    assert_done(reboot(**named))


def test_one_override_accepts_a_container_that_crashes(host, reboot):
    database = host.run_container("database", "postgres", "", "", labels=LABEL)
    run = reboot(hook=after("reboot", lambda: setattr(database, "lifetime", 1)))
    assert "ignore_lost: [servers]" in run.stats["failed"][NAME]
    assert "stable_time" not in run.stats["failed"][NAME]

    run = reboot(ignore_lost="servers")
    assert_done(run)
    assert "container database" in line(run, "Did not come back")


def test_that_override_covers_a_server_with_a_gpu(host, reboot):
    run = reboot(servers=["transcoder"], hook=changing(host.containers[2], is_crashing=True), ignore_lost="servers")
    assert_done(run)
    assert "container transcoder" in line(run, "Did not come back")


@pytest.mark.quick
def test_servers_that_cannot_be_checked_are_not_verified(reboot):
    def hook(name, perform):
        return {"failed": True, "msg": "Timed out."} if name == "find_losses" else perform()

    assert "Cannot check the declared servers: Timed out." in reboot(hook=hook).stats["failed"][NAME]


@pytest.mark.parametrize("playbook", ["rollout", "reset"])
def test_other_maintenance_needs_the_servers_too(host, site, playbook):
    host.services.add(NGINX, active=True)
    job = driver_change(site)
    if playbook == "reset":
        xid(host, 0, 119)
        job = partial(site.run, "reset")
    run = job(servers=["nginx"], hook=failing(host, NGINX, "gpu_verify"))
    assert "nginx.service has failed" in run.stats["failed"][NAME]
