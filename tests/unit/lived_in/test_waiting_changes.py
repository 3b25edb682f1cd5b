# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A change that waits, or that the site has given up, does no harm later."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.app.agent import service as agent
from tests.unit.fakes import sick_host
from tests.unit.lived_in.maintenance import assert_done, patch
from tests.unit.lived_in.test_gpu_units import on
from tests.unit.lived_in.test_takeover import after

pytestmark = pytest.mark.slow
DRIVER = "nvidia-driver"
MPS = {"gpu-sharing": {"mode": "mps", "replicas": 2}}
NEW = {DRIVER: {"branch": "580"}}


def run_agent():
    lines = []
    agent.run(lines.append)
    return " ".join(lines)


def run_agent_in_a_drain(host):
    host.finish("python3")
    host.drain()
    said = run_agent()
    host.resume()
    return said


def leave_waiting(admin, units):
    assert admin.converge(units)["section"]["state"] == "PROGRESSING"


def stored(host, name):
    return json.loads(host.text(f"/var/lib/bcd-hostconfig/{name}.json"))


@on("kubernetes")
def test_the_agent_leaves_a_driver_that_needs_a_reboot_to_the_rollout(host, admin, site):
    leave_waiting(admin, NEW)
    assert "Run ansible-playbook bettercompute.bcd.rollout" in run_agent_in_a_drain(host)
    assert host.faults() == []
    assert_done(site.run("rollout", section=NEW))


@on("kubernetes")
@pytest.mark.parametrize("units", [NEW, MPS], ids=["driver", "mps"])
def test_the_agent_begins_nothing_after_the_reboot_of_patch_day(host, admin, site, units):
    leave_waiting(admin, units)
    said = []
    run = patch(site)(hook=after("reboot", lambda: said.append(run_agent())))
    assert "no disruptive change during maintenance" in said[0]
    assert_done(run)
    assert host.machine.loaded.startswith("570.")
    assert host.faults() == []


@on("kubernetes")
def test_mps_that_waits_cordons_nothing_until_it_has_run(host, admin, site):
    sick_host.configure(host, "[health]\ncordon = true\n")
    leave_waiting(admin, MPS)
    sick_host.check()
    assert not host.is_cordoned
    assert_done(site.run("rollout", section=MPS))
    assert not host.is_cordoned
    host.play(("systemctl", "stop", "bcd-mps.service"))
    assert sick_host.check()["cordon_reasons"] == ["MPSDown"]


@on("kubernetes")
def test_health_names_a_mismatch(host, admin):
    host.upgrade_driver()
    result = sick_host.check()
    assert result["healthy"] is False
    assert result["report"][0] == "sick (driver mismatch)"
