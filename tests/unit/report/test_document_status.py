# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The fleet document built from statuses: the facts that it shows, and its handling of malformed data."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.report import document as report
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.report import host_facts
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.report.document import places
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.report.page import render_page
from tests.output_schemas import FLEET_REPORT
from tests.unit.examples import examples

from .plans import REBOOT, holds, plan, stuck, unit, waits

SAMPLES = Path(__file__).parent / "samples"
CRASHED = {"failed": True, "msg": "no answer"}


def whole(document: dict[str, Any]) -> dict[str, Any]:
    """The document, which fits its schema and is JSON that any reader takes."""
    FLEET_REPORT.validate(document)
    assert json.loads(json.dumps(document, allow_nan=False)) == document
    json.dumps(document, ensure_ascii=False).encode("utf-8")
    return document


def status(state: str = "converged", **more: Any) -> dict[str, Any]:
    """A result of host_status of a host that was asked one unit."""
    section: dict[str, Any] = {"state": state.upper(), "message": "", "observed_generation": 4, "conditions": []}
    return {
        "changed": False,
        "state": state,
        "kept": "what this host was asked",
        "hostname": "a",
        "version": "0.1.0",
        "root": True,
        "units": [unit("sysctl")],
        "section": section,
        "devices": None,
        "reboot": {"required": False, "reasons": {}},
        "gpus": [],
        "holds": [],
        "numa": [],
        "kernel": "6.12",
        "driver": None,
        "trust": None,
        "agent": None,
        "unreadable": [],
        "report": [],
        **more,
    }


def of(result: Any) -> dict[str, Any]:
    """The document's host of a status."""
    host: dict[str, Any] = whole(report.fleet_document({"a": result}, source="status"))["hosts"]["a"]
    return host


# -- statuses


def test_a_status_becomes_a_host_in_the_document() -> None:
    document = whole(report.fleet_document({"a": status(), "b": CRASHED}, source="status"))
    assert document["source"] == "status"
    assert document["summary"]["converged"] == 1
    assert document["summary"]["unknown"] == 1
    host = document["hosts"]["a"]
    assert host["state"] == "converged"
    assert host["message"] == ""
    assert host["observed_generation"] == 4
    assert host["kept"] == "what this host was asked"
    assert host["kernel"] == "6.12"
    assert host["gpus"] == []
    assert [each["unit"] for each in host["units"]] == ["sysctl"]
    assert document["hosts"]["b"]["message"] == "no answer"
    assert document["hosts"]["b"]["gpus"] is None


def test_drift_and_pending_reboots_come_from_the_units() -> None:
    step = {"action": "set vm.swappiness to 10", "disruption": "none", "done": False}
    units = [
        unit("sysctl", "progressing", steps=[step]),
        unit("cpu", "progressing", pending=waits("RebootRequired", REBOOT)),
    ]
    reboot = {"required": True, "reasons": {"cpu": REBOOT}}
    section: dict[str, Any] = {"state": "PROGRESSING", "message": REBOOT, "observed_generation": None, "conditions": []}
    host = of(status("progressing", units=units, section=section, reboot=reboot))
    assert host["drift"] == ["sysctl"]
    assert host["unconverged"] == ["sysctl", "cpu"]
    assert host["reboot_required"] is True
    assert [each["reboot_required"] for each in host["units"]] == [False, True]
    document = report.fleet_document({"a": status(reboot=reboot), "b": CRASHED, "c": status()}, source="status")
    assert report.reboot_reasons(document) == {"a": {"cpu": REBOOT}}
    planned = report.fleet_document({"a": plan("PROGRESSING", *units), "b": CRASHED})
    assert report.reboot_reasons(planned) == {"a": {"cpu": REBOOT}}


def test_a_status_without_units_gives_the_reason() -> None:
    nothing: dict[str, Any] = {"units": [], "section": None}
    host = of(status("unmanaged", **nothing, kept="never asked"))
    assert host["state"] == "unmanaged"
    assert host["message"] == "never asked"
    failed = of(status("failed", kept="the signed spec is of another node", **nothing))
    assert failed["state"] == "failed"
    assert failed["message"] == "the signed spec is of another node"
    unseen = of(status("unknown", kept="seen as root", units=None, section=None))
    assert unseen["state"] == "unknown"
    assert unseen["message"] == "seen as root"


def test_the_devices_of_a_status_are_its_last_unit() -> None:
    failures = [{"allocation_id": "a1", "reason": "overlap", "message": "taken"}]
    devices = {
        "state": "FAILED",
        "message": "a1: taken",
        "observed_generation": 2,
        "conditions": [],
        "failures": failures,
        "releasing": [],
        "bound": [],
        "kept": ["b1"],
        "released": [],
        "holds": [{"allocation_id": "b1", "binding": "BINDING_HOLD", "devices": ["GPU-a"], "generation": 2}],
        "steps": [],
        "pending": [],
        "notes": [],
    }
    host = of(status("failed", devices=devices))
    assert [each["unit"] for each in host["units"]] == ["sysctl", "devices"]
    assert host["state"] == "failed"
    assert host["failing"] == ["devices"]
    assert host["message"] == "devices: a1: taken"
    assert host["devices"]["failures"] == failures
    assert host["devices"]["kept"] == ["b1"]
    alone = of(status("failed", devices=devices, section=None, units=[]))
    assert alone["state"] == "failed"
    assert [each["unit"] for each in alone["units"]] == ["devices"]


def test_only_a_missing_status_fails_the_run() -> None:
    assert report.verdict(status("failed"), "progressing") == ""
    assert report.verdict(CRASHED, "never") == "no answer"
    assert report.verdict({"unreachable": True, "msg": "no route"}, "never") == "no route"


# -- what a plan's host shows


def test_facts_are_included_beside_a_plan() -> None:
    facts = {
        "kernel": "6.12",
        "numa": None,
        "driver": {"loaded": "580.95.05", "library": "580.95.05", "flavour": "open"},
        "gpus": None,
        "holds": [],
        "reboot_required": True,
        "reboot_reasons": {"cpu": REBOOT},
        "unreadable": ["gpus: nvidia-smi does not answer", "kubelet.version: no"],
    }
    told = {"a": plan("CONVERGED"), "b": plan("CONVERGED"), "c": plan("CONVERGED")}
    given = {"a": {"ansible_facts": {"bcd": facts}}, "b": CRASHED, "c": {"skipped": True, "changed": False}}
    hosts = whole(report.fleet_document(told, facts=given))["hosts"]
    assert hosts["a"]["kernel"] == "6.12"
    assert hosts["a"]["driver"] == "580.95.05"
    assert hosts["a"]["gpus"] is None
    assert hosts["a"]["holds"] == []
    assert hosts["a"]["reboot"] == {"required": True, "reasons": {"cpu": REBOOT}}
    assert hosts["a"]["unreadable"] == ["gpus: nvidia-smi does not answer"]
    assert hosts["b"]["kernel"] is None
    assert hosts["b"]["unreadable"] == ["host_info: no answer"]
    assert hosts["c"]["kernel"] is None
    assert hosts["c"]["unreadable"] == []
    assert {host["kept"] for host in hosts.values()} == {None}


def test_pools_are_counted_separately() -> None:
    where = {name: {"pool": pool, "site": "fra"} for name, pool in (("a", "x"), ("b", "x"), ("c", "y"), ("d", None))}
    told = {"a": plan("CONVERGED"), "b": {"unreachable": True}, "c": plan("CONVERGED"), "d": plan("CONVERGED")}
    document = whole(report.fleet_document(told, places=where))
    counted = {
        name: (pool["hosts"], pool["converged"], pool["unreachable"])
        for name, pool in document["summary"]["pools"].items()
    }
    assert counted == {"x": (2, 1, 1), "y": (1, 1, 0)}
    assert [document["hosts"][name]["pool"] for name in "abcd"] == ["x", "x", "y", None]
    assert document["hosts"]["a"]["site"] == "fra"
    assert document["hosts"]["a"]["class"] is None


class Failing(dict[str, Any]):
    """Variables of which one's lookup fails."""

    def __getitem__(self, name: str) -> Any:
        if name == "bcd_site":
            raise RuntimeError("the lookup failed")
        return super().__getitem__(name)


def test_pool_site_and_class_come_from_variables_or_are_null() -> None:
    variables = {
        "a": {"bcd_pool": "x", "bcd_site": "fra", "bcd_class": 5},
        "b": Failing(bcd_pool=["x"], bcd_site="fra", bcd_class=True),
        "c": {},
    }
    assert places("abc", variables) == {
        "a": {"pool": "x", "site": "fra", "class": "5"},
        "b": dict.fromkeys(("pool", "site", "class")),
        "c": dict.fromkeys(("pool", "site", "class")),
    }


# -- what real runs wrote


@pytest.mark.parametrize("source", ["plan", "status"])
def test_the_output_of_a_real_run_matches_the_schema(source: str) -> None:
    document = json.loads((SAMPLES / f"{source}.json").read_text(encoding="utf-8"))
    FLEET_REPORT.validate(document)
    assert document["source"] == source
    assert len(document["hosts"]) == 5


# -- data from elsewhere


ANYTHING = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | st.text(),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(), inner, max_size=3),
    max_leaves=8,
)


@st.composite
def bent(draw: st.DrawFn, source: str) -> Any:
    """A real result with anything in the place of one of its parts."""
    document = json.loads((SAMPLES / f"{source}.json").read_text(encoding="utf-8"))
    host = dict(document["hosts"][draw(st.sampled_from(["mig-01", "mps-01", "vm-01"]))])
    value: Any = host
    while isinstance(value, (dict, list)) and value:
        key = draw(st.sampled_from(sorted(value) if isinstance(value, dict) else list(range(len(value)))))
        if draw(st.booleans()):
            value[key] = draw(ANYTHING)
            break
        value = value[key]
    return host


@pytest.mark.slow
@settings(max_examples=examples(60))  # each holds a whole document to the schema
@given(bent("status"))
def test_a_malformed_status_still_makes_a_document(result: Any) -> None:
    whole(report.fleet_document({"a": result}, source="status"))


@pytest.mark.slow
@settings(max_examples=examples(60))  # each holds a whole document to the schema
@given(bent("plan"), ANYTHING)
def test_a_malformed_plan_still_makes_a_document(result: Any, more: Any) -> None:
    facts = {**result, "driver": {"loaded": result["driver"]}, "reboot_required": True, "reboot_reasons": more}
    told = {**result, "section": {key: result.get(key) for key in ("message", "conditions", "observed_generation")}}
    devices = {"a": {**(result["devices"] if isinstance(result["devices"], dict) else {}), "unit": "devices"}}
    whole(report.fleet_document({"a": told}, devices, {"a": {"ansible_facts": {"bcd": facts}}}))


@given(ANYTHING)
def test_arbitrary_input_makes_a_document(result: Any) -> None:
    whole(report.fleet_document({"a": result}, {"a": result}, {"a": result}))
    whole(report.fleet_document({"a": result}, source="status"))


@pytest.mark.parametrize(("number", "kept"), [(0, 0), (-5, -5), (2**64 - 1, 2**64 - 1), (2**64, None), (10**400, None)])
def test_a_huge_number_is_dropped(number: int, kept: int | None) -> None:
    facts = {"numa": [{"id": 0, "cpus": "0", "memory": number, "hugepages": {}}]}
    told = host_facts.facts_from_info({"ansible_facts": {"bcd": facts}}, "")
    assert [node["memory"] for node in told["numa"]] == ([] if kept is None else [kept])


@pytest.mark.slow
def test_removals_and_releases_are_in_the_document_and_on_the_page():
    leaving = plan("PROGRESSING", unit("mig-layout", removal="planned"), {**stuck("cpu", "no"), "removal": "failed"})
    never_there = plan("CONVERGED", unit("cpu", absent=True, removal=None))
    results = {"a": leaving, "b": never_there, "c": plan("CONVERGED", unit("cpu"))}
    document = whole(report.fleet_document(results, {"c": holds("progressing", released=["<job1>"])}))
    assert document["hosts"]["a"]["removed"] == ["mig-layout"]
    assert document["hosts"]["a"]["removing"] == ["cpu"]
    assert document["summary"]["removals"] == 2
    assert "remov" not in json.dumps(document["hosts"]["b"])
    page = render_page(document)
    for text in ("⊖ would be removed", "✕ removal failed", "⊖ 1 hold would be released", "released: &lt;job1&gt;"):
        assert text in page
    assert report.verdict(leaving, "failed") == "cpu: no; would be removed: mig-layout; removal failed: cpu"
    assert report.verdict(plan("CONVERGED", unit("cpu", removal="planned")), "progressing") == ""


def test_an_unmanaged_host_is_counted_apart_and_fails_nothing():
    result = status("unmanaged", units=[], section=None)
    document = whole(report.fleet_document({"a": result}, source="status"))
    assert document["summary"]["unmanaged"] == 1
    assert document["summary"]["converged"] == 0
    assert "○ unmanaged" in render_page(document)
    assert report.verdict(result, "failed") == ""


def test_the_agent_s_removal_is_no_repair_on_the_page():
    repairs = [
        {"at": 1, "unit": "cpu", "action": "set a governor"},
        {"at": 1, "unit": "sysctl", "action": "removed", "kind": "removed"},
    ]
    result = status(agent={"last": None, "repairs": repairs, "fault": None})
    document = whole(report.fleet_document({"a": result}, source="status"))
    assert document["hosts"]["a"]["agent"]["repairs"] == repairs
    assert "repaired cpu: set a governor; removed sysctl" in render_page(document)
