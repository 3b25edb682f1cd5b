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
