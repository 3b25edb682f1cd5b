# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The results, state files and failures of a pass over the whole section."""

from __future__ import annotations

import json
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.option_records import from_params
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import SectionOptions
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import Host
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.unit_names import ORDER
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes import section
from ansible_collections.bettercompute.bcd.plugins.module_utils.units import registry
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.shelf import Shelf

APPLIED = "/var/lib/bcd-hostconfig/applied.json"
RESULT = {
    "changed",
    "diff",
    "state",
    "units",
    "unconverged",
    "todo",
    "removed",
    "removing",
    "secrets_needed",
    "reboot_required",
    "reboot_now",
    "section",
    "ansible_facts",
    "ansible_stats",
}
NEVER = {"rc", "results", "skipped", "warnings", "failed"}


@pytest.fixture(autouse=True)
def shelf(monkeypatch: pytest.MonkeyPatch) -> Shelf:
    """Fake units: kernel-modules waits for sysctl's file, and cpu waits for a reboot."""
    shelf = Shelf()
    shelf.keeper("kernel-modules")
    shelf.keeper("sysctl")
    shelf.keeper("cpu", reboot="cpu: CPUs 1 are isolated from the next boot: reboot the node")
    shelf.keeper("iommu", needs="/sys/never")
    monkeypatch.setattr(registry, "SHIPPED", {name: lambda name=name: shelf.units[name] for name in shelf.units})
    return shelf


def options(**given: Any) -> dict[str, Any]:
    """The module's options, as Ansible fills them."""
    names = ("units", "wire_units", "known", "generation", "signed_spec", "secrets", "node_id", "site", "only", "label")
    return {**dict.fromkeys(names), "max_disruption": "gpu", "fail_on": "failed", **given}


def converge(host: Host, **given: Any) -> dict[str, Any]:
    """The result of a pass."""
    params = options(**given)
    ended = section.converge_section(from_params(SectionOptions, params), host, StateFiles(host))
    return section.report(ended, params["fail_on"], params["only"])


def of(result: dict[str, Any], unit: str) -> dict[str, Any]:
    (found,) = [entry for entry in result["units"] if entry["unit"] == unit]
    return dict(found)


X = {"text": "x"}


def test_the_first_pass_converges_and_the_next_changes_nothing() -> None:
    host = FakeHost()
    first = converge(host, units={"sysctl": X, "kernel-modules": X}, generation=4, label="node-1")
    assert set(first) == RESULT | {"inventory"}
    assert first["changed"] is True
    assert [(entry["unit"], entry["state"], entry["changed"]) for entry in first["units"]] == [
        ("kernel-modules", "converged", True),
        ("sysctl", "converged", True),
    ]
    assert [entry["after_header"] for entry in first["diff"]] == ["/etc/kernel-modules", "/etc/sysctl"]
    assert first["section"] == {"state": "CONVERGED", "message": "", "observed_generation": 4, "conditions": []}
    assert first["unconverged"] == []
    assert first["todo"] == []
    assert first["secrets_needed"] == []
    assert first["reboot_required"] is False
    host.calls.clear()
    second = converge(host, units={"sysctl": X, "kernel-modules": X}, generation=4)
    assert set(second) == RESULT
    assert second["changed"] is False
    assert second["diff"] == []
    assert host.calls == []


def test_facts_and_statistics_come_with_the_result() -> None:
    result = converge(FakeHost(), units={"cpu": X, "sysctl": X}, label="node-1")
    status = result["ansible_facts"]["bcd_converge_status"]
    assert status == {key: result[key] for key in result.keys() - {"ansible_facts", "ansible_stats", "diff"}}
    assert result["ansible_stats"] == {
        "data": {
            "bcd_converge_reboot_required": {
                "node-1": {"cpu": "cpu: CPUs 1 are isolated from the next boot: reboot the node"}
            }
        },
        "per_host": False,
        "aggregate": True,
    }
    assert NEVER.isdisjoint(result)


def test_a_failed_result_reports_each_problem_once() -> None:
    """Ansible drops the facts of a failed task, and prints its whole result."""
    result = converge(FakeHost(), units={"sysctl": {"text": "no"}})
    assert set(result) == RESULT - {"ansible_facts"} | {"msg"}


def test_the_label_defaults_to_the_host_name() -> None:
    host = FakeHost({"/proc/sys/kernel/hostname": "gpu-7\n"})
    assert list(converge(host, units={"cpu": X})["ansible_stats"]["data"]["bcd_converge_reboot_required"]) == ["gpu-7"]


def test_a_host_that_waits_for_nothing_adds_nothing_to_the_statistics() -> None:
    """Ansible copies them for each host that adds to them, which made a converged fleet's cost quadratic."""
    assert converge(FakeHost(), units={"sysctl": X})["ansible_stats"]["data"] == {"bcd_converge_reboot_required": {}}


def test_a_refused_and_a_waiting_unit_do_not_block_the_others() -> None:
    host = FakeHost()
    result = converge(
        host,
        units={"sysctl": {"text": "no"}, "iommu": X, "kernel-modules": X, "cpu": X, "nvidia-driver": {}, "zfs": {}},
    )
    assert {entry["unit"]: entry["state"] for entry in result["units"]} == {
        "kernel-modules": "converged",
        "sysctl": "failed",
        "cpu": "progressing",
        "iommu": "progressing",
        "nvidia-driver": "failed",
        "zfs": "failed",
    }
    assert result["unconverged"] == ["sysctl", "cpu", "iommu", "nvidia-driver", "zfs"]
    assert result["section"]["state"] == "PROGRESSING"
    assert result["msg"] == result["section"]["message"]
    for said in (
        "sysctl: no is refused",
        "cpu: CPUs 1 are isolated from the next boot: reboot the node",
        "iommu: /sys/never is missing",
        "nvidia-driver: This version has no unit nvidia-driver",
        "zfs: Unknown unit 'zfs'",
    ):
        assert said in result["msg"]
    assert result["reboot_required"] is True
    assert [(one["type"], one["reason"]) for one in result["section"]["conditions"]] == [("RebootRequired", "cpu")]
    assert host.text("/etc/kernel-modules") == "x"
    assert host.text("/etc/sysctl") is None
    assert {key for key in of(result, "sysctl") if key in ("reason", "retryable", "msg")} == {
        "reason",
        "retryable",
        "msg",
    }


@pytest.mark.parametrize(
    ("units", "failing"),
    [
        ({"sysctl": X}, set()),
        ({"cpu": X}, {"progressing"}),
        ({"sysctl": {"text": "no"}}, {"terminal", "failed", "progressing"}),
        ({"nvidia-driver": {}, "cpu": X}, {"terminal", "failed", "progressing"}),
    ],
)
def test_fail_on_decides_whether_the_task_fails(units: dict[str, Any], failing: set[str]) -> None:
    kinds = ("terminal", "failed", "progressing", "never")
    assert {kind for kind in kinds if "msg" in converge(FakeHost(), units=units, fail_on=kind)} == failing


# -- generations


def test_the_observed_generation_advances_only_when_a_section_finishes() -> None:
    host = FakeHost()

    def seen(generation: int | None, **units: Any) -> tuple[str, int | None]:
        found = converge(host, units=units, generation=generation, fail_on="never")["section"]
        return found["state"], found["observed_generation"]

    assert seen(1, cpu=X) == ("PROGRESSING", None)
    assert seen(2, sysctl=X) == ("CONVERGED", 2)
    assert seen(3, cpu=X) == ("PROGRESSING", 2)
    assert seen(4, sysctl={"text": "no"}) == ("FAILED", 4)
    assert seen(None, sysctl=X) == ("CONVERGED", 4)
    assert json.loads(host.text(APPLIED) or "")["observed_generation"] == 4


def test_check_mode_records_nothing() -> None:
    host = FakeHost({"/etc/sysctl": "x"})
    result = converge(PredictedHost(host), units={"sysctl": X}, generation=9)
    assert result["section"]["observed_generation"] == 9
    assert host.calls == []


# -- units removed from the section


def test_an_absent_unit_is_removed_and_forgotten() -> None:
    host = FakeHost()
    converge(host, units={"sysctl": X, "kernel-modules": X})
    result = converge(host, units={"kernel-modules": X, "sysctl": "absent"})
    assert [(entry["unit"], entry["changed"]) for entry in result["units"]] == [
        ("kernel-modules", False),
        ("sysctl", True),
    ]
    assert host.text("/etc/sysctl") is None
    assert [entry["unit"] for entry in converge(host, units={"kernel-modules": X})["units"]] == ["kernel-modules"]


def test_units_are_removed_in_reverse_order() -> None:
    host = FakeHost()
    converge(host, units={"sysctl": X, "kernel-modules": X})
    host.calls.clear()
    result = converge(host, units={"kernel-modules": "absent", "sysctl": "absent"})
    assert [call for call in host.calls if "bcd-hostconfig" not in call] == [
        "remove /etc/sysctl",
        "remove /etc/kernel-modules",
    ]
    assert [entry["unit"] for entry in result["units"]] == ["kernel-modules", "sysctl"]
    assert result["section"]["state"] == "CONVERGED"
    assert converge(host, units={})["units"] == []


def test_known_supplements_a_lost_record() -> None:
    host = FakeHost({"/etc/sysctl": "x"})
    assert converge(host, units={})["units"] == []
    assert of(converge(host, units={}, known=["sysctl"]), "sysctl")["changed"] is True
    assert host.text("/etc/sysctl") is None


def test_a_unit_of_another_version_cannot_be_removed() -> None:
    host = FakeHost()
    StateFiles(host).apply("gpu-sharing", {"mode": "mps"})
    result = converge(host, units={"sysctl": X}, keep_units=False)
    assert of(result, "gpu-sharing")["state"] == "failed"
    assert of(result, "sysctl")["state"] == "converged"
    assert StateFiles(host).applied().keys() == {"gpu-sharing", "sysctl"}


def test_todo_is_in_unit_order() -> None:
    host = FakeHost()
    converge(host, units={"sysctl": X})
    result = converge(PredictedHost(host), units={"kernel-modules": X, "cpu": X, "sysctl": "absent"})
    assert result["todo"] == ["sysctl", "kernel-modules", "cpu"]
    assert [entry["unit"] for entry in result["units"]] == ["kernel-modules", "sysctl", "cpu"]


# -- only


def test_only_decides_what_is_applied_and_what_fails_the_task() -> None:
    host = FakeHost()
    units = {"kernel-modules": X, "sysctl": {"text": "no"}, "nvidia-driver": {}}
    result = converge(host, units=units, only=["kernel-modules"], fail_on="progressing")
    assert "msg" not in result
    assert result["section"]["state"] == "FAILED"
    assert result["changed"] is True
    result = converge(host, units=units, only=["sysctl"])
    assert result["msg"] == "sysctl: no is refused"


def test_an_unknown_unit_in_only_fails_the_whole_section() -> None:
    host = FakeHost()
    result = converge(host, units={"sysctl": X}, only=["sysctll"])
    assert result["msg"].startswith("Invalid only: unknown unit 'sysctll'. Valid units:")
    assert result["section"]["state"] == "FAILED"
    assert host.text("/etc/sysctl") is None


# -- faults of the whole section


def test_a_unit_named_twice_fails_the_whole_section_and_nothing_is_written() -> None:
    host = FakeHost()
    twice = [
        {"unit": "sysctl", "settings": '{"text": "x"}'},
        {"unit": "kernel-modules", "settings": '{"text": "x"}'},
        {"unit": "sysctl", "settings": '{"text": "y"}'},
    ]
    result = converge(host, wire_units=twice)
    assert result["section"]["state"] == "FAILED"
    assert result["msg"] == result["section"]["message"]
    assert result["msg"].startswith("The section lists sysctl more than once")
    assert [(entry["unit"], entry["reason"]) for entry in result["units"]] == [
        ("kernel-modules", "Refused"),
        ("sysctl", "Refused"),
    ]
    assert host.calls == []


def test_undecodable_settings_fail_only_their_unit() -> None:
    host = FakeHost()
    result = converge(
        host,
        wire_units=[
            {"unit": "sysctl", "settings": '{"text": "x"} trailing'},
            {"unit": "kernel-modules", "settings": '{"text": "x"}'},
        ],
    )
    assert {entry["unit"]: entry["state"] for entry in result["units"]} == {
        "kernel-modules": "converged",
        "sysctl": "failed",
    }
    assert host.text("/etc/kernel-modules") == "x"
    assert host.text("/etc/sysctl") is None


def test_a_signed_spec_is_refused_without_a_pin() -> None:
    host = FakeHost({"/etc/sysctl": "x"})
    StateFiles(host).apply("sysctl", X)
    host.calls.clear()
    result = converge(host, signed_spec={"body": "e30="})
    assert result["msg"].startswith("signed_spec is set, but this host has no pinned signer. ")
    assert host.calls == []


def test_an_unreadable_record_fails_the_whole_section() -> None:
    host = FakeHost({APPLIED: "{"})
    result = converge(host, units={"sysctl": X}, generation=3)
    assert APPLIED in result["msg"]
    assert result["section"]["state"] == "FAILED"
    assert result["section"]["observed_generation"] is None
    assert host.calls == []


def test_a_retryable_error_is_not_terminal() -> None:
    host = FakeHost({"/etc/sysctl": "x"})
    ended = section.finish(
        (),
        StepFailed("another pass holds the lock"),
        SectionOptions(units={"sysctl": X}, generation=3),
        host,
        StateFiles(host),
    )
    for kind, fails in (("terminal", False), ("failed", True), ("never", False)):
        assert ("msg" in section.report(ended, kind)) is fails
    result = section.report(ended, "never")
    assert result["section"]["state"] == "PROGRESSING"
    assert result["section"]["message"] == "another pass holds the lock"
    assert result["unconverged"] == ["sysctl"]
    assert result["section"]["observed_generation"] is None


# -- the catalog


def test_the_real_catalog_has_the_units_that_it_names(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.undo()
    assert list(registry.SHIPPED) == list(ORDER)
    for name in registry.SHIPPED:
        assert registry.unit(name).name == name
