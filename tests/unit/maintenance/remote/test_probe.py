# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The whole probe of the module _maintenance on an in-memory GPU host. machine.py only models most of its facts."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance import request
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance import unverified
from ansible_collections.bettercompute.bcd.plugins.modules import _maintenance
from tests.unit.entry.helper import helped
from tests.unit.fakes import hold_host, sick_host
from tests.unit.fakes.tenants import start_container
from tests.unit.maintenance.support.machine import Machine, module_params


@pytest.fixture
def host(monkeypatch):
    gpu_host = helped.stand_in(monkeypatch, hold_host.hold_host())
    gpu_host.put(sick_host.KMSG, "")
    return gpu_host


def probe():
    params = module_params(_maintenance, {"request": "probe", "arguments": {"health": True}})
    return request.maintenance_result(params, False)["ansible_facts"]["bcd"]


@pytest.mark.usefixtures("host")
def test_a_probe_has_every_fact_of_the_model():
    assert Machine("a0").host_info().keys() <= probe().keys()


def test_a_probe_reports_a_finding_without_saving_it(host):
    sick_host.xid(host, 1, 119)
    assert [(it["uuid"], it["verdict"]) for it in probe()["findings"]] == [(hold_host.uuids(host)[1], "reset")]
    assert host.calls == []


def test_a_probe_reports_a_reserved_gpu_that_pods_cannot_use(host):
    gpu = hold_host.uuids(host)[0]
    hold_host.converge_holds(host, hold_host.assign("pods", gpu, binding=hold_host.KUBERNETES))
    assert list(probe()["unusable"]) == [gpu]


def test_a_probe_names_a_container_that_a_reload_would_cut_off(host):
    host.put("/run/systemd/transient/docker-1f.scope", "[Scope]\nDevicePolicy=strict\n")
    start_container(host, 77, "/dev/nvidia0", cgroup="/system.slice/docker-1f.scope")
    assert "container of process 77 (jupyter)" in probe()["reload_harm"]


def test_a_probe_explains_a_damaged_record(host):
    host.put(unverified.PATH, "{")
    facts = probe()
    assert facts["unverified"] is None
    assert any(line.startswith("unverified: ") for line in facts["unreadable"])
