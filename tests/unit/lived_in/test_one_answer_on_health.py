# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Every fault that a check can find, against everything that judges a GPU. They agree, or the row has the reason."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from typing import NamedTuple

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from tests.gpu import cuda
from tests.unit.fakes import sick_host
from tests.unit.lived_in.administrator import doctor_result
from tests.unit.lived_in.host import NAME
from tests.unit.lived_in.sections import on

pytestmark = pytest.mark.slow
CHECKS = ("verify", "health", "doctor", "status", "hold", "cordon")
RUNS = ("rollout", "reboot", "patch", "reset")


def card(**values):
    def spoil(host):
        vars(host.machine.cards[1]).update(values)

    return spoil


def refuse_fabric(host):
    host.switched = False  # the stand-in then leaves the state alone
    for each in host.machine.cards:
        each.fabric = "In Progress"


def drop_link(host):
    for each, links in zip(host.machine.cards, ("1111", "1101")):
        each.nvlinks = links


def fail_dcgm(host):
    results = [{"entity_group": "GPU", "entity_id": at, "status": it} for at, it in enumerate(("Pass", "Fail"))]
    report = {"DCGM Diagnostic": {"test_categories": [{"tests": [{"name": "memory", "results": results}]}]}}
    host.programs["dcgmi"] = lambda _host, _argv: Answer(226, json.dumps(report))


class Row(NamedTuple):
    spoil: object
    passes: Mapping = {}  # the checks that let it pass, each with its reason
    cured_by: tuple = ()  # the runs after which the GPU works
    verify: Mapping = {}
    host: str = "operator"


BY_BOOT = ("reboot", "patch")
ROWS = {
    "xid-48": Row(lambda host: sick_host.xid(host, 1, 48), cured_by=(*BY_BOOT, "reset")),
    "xid-79": Row(lambda host: sick_host.xid(host, 1, 79), cured_by=BY_BOOT),
    "row-remap-failed": Row(card(health={"remap_failed": 1})),
    "gpu-lost": Row(card(dead="fields")),
    "mismatch": Row(lambda host: host.upgrade_driver(), cured_by=BY_BOOT),
    "fabric": Row(refuse_fabric, host="slurm"),
    "cuda-does-not-start": Row(card(cuda="100")),
    "test-failed": Row(card(cuda="46")),
    "test-hung": Row(card(cuda="hang")),
    "wrong-memory": Row(card(cuda="memory")),
    "wrong-arithmetic": Row(card(cuda="scalar")),
    "nvlink-down": Row(drop_link, host="slurm"),
    "dcgm-failed": Row(fail_dcgm, verify={"dcgm_level": 1}),
    "no-free-memory": Row(card(cuda="2"), dict.fromkeys(CHECKS[1:], "a job may have started during the test")),
    "xid-13": Row(lambda host: sick_host.xid(host, 1, 13), dict.fromkeys(CHECKS, "it is an application's fault")),
    "link-width": Row(card(health={"lanes": 8}), dict.fromkeys(CHECKS, "it may always have been so")),
    "slowdown": Row(card(health={"slowdown": 1}), dict.fromkeys(CHECKS, "one reading cannot tell that it lasts")),
}


def objections(site, **verify):
    """Return the checks that keep work off the second GPU, in the order of a site that runs `verify` first."""
    hold = {"allocation_id": "job", "binding": "BINDING_HOLD", "devices": [{"id": site.host.machine.cards[1].uuid}]}
    verified = site.run_module("gpu_verify", False, verify)
    status = site.run_module("host_status", False, {})
    gpus = [*(status["gpus"] or ()), *status["unlisted_gpus"]]
    bound = site.run_module("cdi_holds", True, {"assignments": [hold]})
    health = sick_host.check()
    found = {
        "verify": "msg" in verified,
        "health": health["healthy"] is False,
        "doctor": any(it["level"] == "failure" for it in doctor_result()["findings"]),
        "status": gpus[1]["health"] == "sick",
        "hold": bool(re.search("device-unhealthy|does not match|GPU is lost", json.dumps(bound))),
        "cordon": health["cordon_state"] == "cordoned",
    }
    return [name for name in CHECKS if found[name]]


@pytest.fixture
def site(site):
    sick_host.configure(site.host, "[health]\ncordon = true\n")
    site.host.programs["dcgmi"] = lambda host, _argv: Answer(*cuda.dcgmi(host.machine))
    return site


def cases(names):
    rows = [pytest.param(name, ROWS[name].host, id=name) for name in names]
    return pytest.mark.parametrize(("name", "host"), rows, indirect=["host"])


@cases(ROWS)
def test_the_checks_agree(host, site, name):
    row = ROWS[name]
    row.spoil(host)
    assert objections(site, **row.verify) == [check for check in CHECKS if check not in row.passes]


@on("operator")
def test_a_healthy_host_passes_them_all(site):
    assert objections(site, dcgm_level=1) == []


@pytest.mark.sampled
@pytest.mark.parametrize("playbook", RUNS)
@cases(name for name, row in ROWS.items() if not row.passes)
def test_no_run_returns_an_unfit_gpu_to_work(host, site, name, playbook):
    row = ROWS[name]
    row.spoil(host)
    objections(site, **row.verify)
    given = {"rollout": {"section": {"sysctl": {"vm.swappiness": 10}}}, "reset": {}}.get(playbook, {"request": "now"})

    run = site.run(playbook, ready_timeout=10, **given)

    health = sick_host.check()
    if playbook in row.cured_by:
        assert (run.has_failed, health["healthy"], health["cordon_state"]) == (False, True, "none")
    else:
        assert (health["healthy"], health["cordon_state"]) == (False, "cordoned")
        assert NAME not in run.stats.get("proved", ())
        assert run.has_failed or NAME in run.summary


@on("operator")
def test_a_node_status_has_a_sick_gpu_without_an_earlier_check(host, site):
    sick_host.configure(host, "")
    sick_host.xid(host, 1, 48)
    result = site.run_module("cdi_holds", False, {"assignments": [], "describe_node": True})
    assert "GpuUnhealthy" in [condition["type"] for condition in result["node"]["conditions"]]
