# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""An enabled service that worked before a patch must not have failed after it, although nobody has declared it."""

from __future__ import annotations

from functools import partial

import pytest

from tests.unit.fakes.systemd import IDLE
from tests.unit.lived_in.docker_server import DockerServer
from tests.unit.lived_in.host import NAME
from tests.unit.lived_in.pool import Pool
from tests.unit.lived_in.sections import on
from tests.unit.lived_in.steering import after
from tests.unit.lived_in.workloads import add

pytestmark = [pytest.mark.slow, on("docker")]
DATABASE = "postgresql.service"
CLUSTER = "postgresql@17-main.service"


@pytest.fixture(autouse=True)
def database(host):
    host.put("/run/reboot-required", "")
    host.services.add(DATABASE, active=True)


def failing(host, unit):
    return after("reboot", lambda: host.services.crash(unit))


@pytest.mark.parametrize("fix", ["repair", "accept"])
def test_a_database_that_fails_after_the_patch_stops_its_pool(host, monkeypatch, tmp_path, fix):
    other = DockerServer()
    other.put("/run/reboot-required", "")
    patch = partial(Pool("web", {"a": host, "b": other}, monkeypatch, tmp_path).run, "patch")
    boots = other.boots

    for run in (patch(hook=failing(host, DATABASE)), patch()):
        assert f"The service {DATABASE} has failed. Check journalctl -u {DATABASE}" in run.stats["failed"]["a"]
        assert "bcd_patch_ignore_lost: [servers]" in run.summary
    assert other.boots == boots

    if fix == "repair":
        host.services.start(DATABASE)
    run = patch(ignore_lost=["servers"]) if fix == "accept" else patch()
    assert not run.has_failed
    assert (f"service {DATABASE}, which failed" in run.summary) is (fix == "accept")
    assert other.boots == boots + 1


def test_a_part_of_an_enabled_service_counts(host, site):
    host.services.add(CLUSTER, f"[Unit]\nPartOf={DATABASE}\n{IDLE}")
    host.links[f"/run/systemd/generator/{DATABASE}.wants/{CLUSTER}"] = CLUSTER  # as Debian's generator does
    host.services.start(CLUSTER)
    add(host, f"/system.slice/system-postgresql.slice/{CLUSTER}", "postgres")
    assert f"{CLUSTER} has failed" in site.run("patch", hook=failing(host, CLUSTER)).stats["failed"][NAME]


@pytest.mark.parametrize("end", ["failed", "active"])
def test_a_slow_start_is_awaited(host, site, end):
    def start_slowly():
        ends_at = host.now + 200
        host.settle = lambda: host.services.state.update({DATABASE: end if host.now > ends_at else "activating"})

    run = site.run("patch", hook=after("reboot", start_slowly), ready_timeout=300)
    assert run.has_failed is (end == "failed")


@pytest.mark.parametrize("state", ["failed", "activating"])
def test_a_service_that_did_not_work_before_may_fail(host, site, state):
    host.services.state[DATABASE] = state
    assert "Patched and verified (1)" in site.run("patch", hook=failing(host, DATABASE)).summary


@pytest.mark.parametrize(("result", "fails"), [("exit-code", True), ("success", False)], ids=["crash", "periodic"])
def test_a_service_that_systemd_restarts_for_ever_fails_the_host_unless_it_ends_well(host, site, result, fails):
    def loop():
        host.services.state[DATABASE] = "activating"
        host.services.restarting[DATABASE] = result

    run = site.run("patch", hook=after("reboot", loop))

    assert run.has_failed is fails
    assert (f"The service {DATABASE} does not stay up. Check journalctl" in run.summary) is fails


def test_a_service_that_crashes_only_until_the_boot_is_over_passes(host, site):
    def recover():
        if host.now > ends_at[0]:
            host.services.state[DATABASE] = "active"
            host.services.restarting.clear()

    def loop():
        ends_at.append(host.now + 60)
        host.services.state[DATABASE] = "activating"
        host.services.restarting[DATABASE] = "exit-code"
        host.settle = recover

    ends_at = []
    assert "Patched and verified (1)" in site.run("patch", hook=after("reboot", loop)).summary
