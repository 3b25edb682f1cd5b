# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The fleet report of the plan and status playbooks: MIG devices, a hold, a pending reboot and an unreachable host."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from tests.output_schemas import FLEET_REPORT
from tests.sim.report_fleet import LAYOUT, Fleet, hold
from tests.unit.report import patches


def state_of(hosts: Fleet) -> dict[str, list[str]]:
    """What was changed on each host since it was made."""
    return {name: host.changes() for name, host in hosts.hosts.items()}


def counted(document: dict[str, Any]) -> dict[str, tuple[int, ...]]:
    """Of each pool how many hosts it has, and how many are converged, unreachable and drifted."""
    keys = ("hosts", "converged", "unreachable", "drifted")
    return {name: tuple(pool[key] for key in keys) for name, pool in document["summary"]["pools"].items()}


def stats_of(played: Any) -> dict[str, Any]:
    """The statistics of the run, as AWX takes them."""
    found: dict[str, Any] = played.events()["custom"]["_run"]
    return found


def failures_of(played: Any) -> dict[str, int]:
    """By host how many tasks failed, those that were ignored not among them."""
    return {name: stats["failures"] for name, stats in played.events()["stats"].items()}


@pytest.mark.newest_core  # what GPUs show is not Ansible's doing
def test_plan_and_status_report_the_state_of_every_host(tmp_path: Path) -> None:
    hosts = Fleet(tmp_path / "fleet", "mig", "down")
    units = {**LAYOUT, "container-toolkit": {}, "cpu": {"isolate": "2-3"}}
    held = hold("alloc_mig", {"id": f"{hosts.uuids('mig')[0]}/gi2/ci0", "device_class": "gpu.mig"})
    hosts.give("mig", bcd_converge_units=units, bcd_devices_assignments=[held], bcd_devices_generation=7)
    assert hosts.play("converge", "--limit", "mig").rc == 0
    hosts.give("mig", bcd_converge_units={**units, "sysctl": {"vm.swappiness": 10}})
    hosts.take_down("down")
    before = state_of(hosts)
    folder = hosts.scratch / "bcd-report"

    (folder / "history").mkdir(parents=True)
    (folder / "history" / "20250101T000000Z-plan.json").write_text("{}", encoding="utf-8")

    planned = hosts.play("plan")
    plan = hosts.document()
    FLEET_REPORT.validate(plan)
    asked = hosts.play("status", "-e", "bcd_report_keep=2")
    status = hosts.document()
    FLEET_REPORT.validate(status)
    assert state_of(hosts) == before
    assert plan["source"] == "plan"
    assert status["source"] == "status"

    for played, document in ((planned, plan), (asked, status)):
        assert failures_of(played) == {"down-01": 1, "mig-01": 0}
        states = {name: host["state"] for name, host in document["hosts"].items()}
        assert states == {"down-01": "unreachable", "mig-01": "progressing"}
    # Only a plan knows the inventory's new unit.
    assert counted(plan) == {"gpu-fra": (1, 0, 0, 1), "sandbox-ber": (1, 0, 1, 0)}
    assert counted(status) == {"gpu-fra": (1, 0, 0, 0), "sandbox-ber": (1, 0, 1, 0)}
    assert [plan["hosts"]["mig-01"][key] for key in ("pool", "site", "class")] == ["gpu-fra", "fra", "gpu-host"]
    assert plan["hosts"]["mig-01"]["devices"]["kept"] == ["alloc_mig"]

    # Both report the same facts, but only status checks a host that is not monitored.
    for gpu in plan["hosts"]["mig-01"]["gpus"]:
        assert gpu["health"] == "unknown"
        gpu["health"] = "healthy"
    for name in plan["hosts"]:
        for key in ("gpus", "holds", "numa", "kernel", "driver", "reboot", "unreadable"):
            assert plan["hosts"][name][key] == status["hosts"][name][key], (name, key)
    _shows_parts(status["hosts"]["mig-01"], hosts.uuids("mig"))
    assert list(status["hosts"]["mig-01"]["reboot"]["reasons"]) == ["cpu"]
    assert status["hosts"]["down-01"]["gpus"] is None
    assert "is down" in status["hosts"]["down-01"]["message"]
    assert status["hosts"]["mig-01"]["trust"]["signed"] is False

    # The files, and what a workflow is told.
    assert sorted(path.name for path in (folder / "hosts").iterdir()) == [f"{name}.json" for name in plan["hosts"]]
    runs = sorted(path.name.partition("-")[2] for path in (folder / "history").iterdir())
    assert runs == ["plan.json", "status.json"], "the oldest run is dropped"
    assert (folder / "fleet.html").read_text(encoding="utf-8").startswith("<!DOCTYPE html>")
    for played, document in ((planned, plan), (asked, status)):
        told = stats_of(played)
        assert told["bcd_report"] == str(folder / "fleet.html")
        assert told["bcd_fleet_summary"] == document["summary"]
        assert list(told["bcd_converge_reboot_required"]["mig-01"]) == ["cpu"]
        assert len(json.dumps(told)) < 5000, "no dump of facts reaches the next job"


def _shows_parts(host: dict[str, Any], uuids: list[str]) -> None:
    """The MIG host: seven of the H100's eight units of memory are in parts of the layout, and one part is held."""
    assert [gpu["uuid"] for gpu in host["gpus"]] == uuids
    first, second = host["gpus"]
    assert [(gpu["layout"], gpu["slices"]) for gpu in (first, second)] == [("3g.40gb,2g.20gb,1g.10gb:2", 8)] * 2
    assert sorted(part["profile"] for part in first["mig_devices"]) == ["1g.10gb", "1g.10gb", "2g.20gb", "3g.40gb"]
    held = [part["allocation_id"] for part in first["mig_devices"] if part["allocation_id"]]
    assert held == ["alloc_mig"]
    assert first["allocations"] == ["alloc_mig"]
    assert second["allocations"] == []
    assert [(hold["allocation_id"], hold["generation"]) for hold in host["holds"]] == [("alloc_mig", 7)]
    assert host["driver"].startswith("580.")


@pytest.mark.matrix
@pytest.mark.newest_core
def test_status_needs_no_report_directory_and_rejects_an_invalid_one(tmp_path: Path) -> None:
    hosts = Fleet(tmp_path / "fleet", "odd")
    hosts.hosts["odd"].write(*patches.record("2026-11"))
    asked = hosts.play("status", "-e", "bcd_report_dir=")
    assert asked.rc == 0, asked.out
    assert "Patches in the default pool: 1 of 1 hosts have 2026-11" in asked.out
    assert not (hosts.scratch / "bcd-report").exists()
    assert stats_of(asked)["bcd_report"] is None
    assert stats_of(asked)["bcd_fleet_summary"]["unmanaged"] == 1
    (hosts.scratch / "taken").write_text("a file", encoding="utf-8")
    failed = hosts.play("status", "-e", "bcd_report_dir=taken")
    assert failed.rc != 0
    assert failed.out.count("Set bcd_report_dir to a writable directory") == 1, "a sentence is said once"
    assert "odd-01: unmanaged" in failed.out, "the hosts have said how they are"


@pytest.mark.matrix
@pytest.mark.parametrize("is_fatal", [False, True])
def test_status_reports_a_fleet_with_no_reachable_host(tmp_path, is_fatal):
    hosts = Fleet(tmp_path / "fleet", "down")
    hosts.take_down("down")
    settings = {"ANSIBLE_ANY_ERRORS_FATAL": str(is_fatal)}
    played = hosts.play("status", "-e", "bcd_site={{ 'f' + 'ra' }}", variables=settings)
    assert played.rc == 2, played.out
    assert failures_of(played) == {"down-01": 1}
    assert stats_of(played)["bcd_fleet_summary"]["unreachable"] == 1
    assert hosts.document()["hosts"]["down-01"]["site"] == "fra"
