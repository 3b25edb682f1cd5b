# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The released filters of the rolling reboot."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any

import pytest
from ansible.errors import AnsibleFilterError

from ansible_collections.bettercompute.bcd.plugins.filter.legacy import (
    reboot_end,
    reboot_plan,
    reboot_stays_up,
    reboot_turns,
)
from tests.unit.maintenance.support.probes import NO_EFFECT, WAITS, node, probe_result


def test_a_stale_cordon_record_is_released() -> None:
    plan = reboot_plan(["a"], {"a": {"bcd_before": probe_result(node={**node(), "remembered": True})}})
    assert plan["turns"] == {"a": "release"}
    assert plan["pools"][""]["room"] == 1


def slurm_node(drained_by, reason, purposes=(), jobs=()):
    state = ["MIXED" if jobs else "IDLE", "DRAIN"]
    drain = {"drained_by": drained_by, "reason": reason, "purposes": list(purposes)}
    return {"slurm_node": {"name": "n", "state": state, "ready": True, "jobs": list(jobs), **drain}}


@pytest.mark.parametrize(
    ("facts", "reason"),
    [
        (slurm_node("others", "bad fan", jobs=["9"]), "taken out of service outside bcd (bad fan)"),
        (slurm_node("others", "kernel update"), ""),
        (slurm_node("us", "bcd: health (Xid 79)", ["health"]), ""),
        ({"slurm_node": None, "unreadable": ["slurm_node: Cannot reach slurmctld."]}, "Cannot reach slurmctld"),
    ],
)
def test_a_slurm_node_stays_up_if_it_cannot_be_queried_or_has_jobs_under_a_foreign_drain(facts, reason):
    probe = probe_result(reboot_reasons={"cpu": WAITS}, **facts)
    found = reboot_stays_up(probe)["reason"]
    assert reason in found if reason else found == ""
    assert reboot_stays_up(probe, slurm=False)["reason"] == ""


def test_a_host_is_checked_again_before_its_reboot() -> None:
    waits = {"cpu": WAITS}
    assert reboot_stays_up(probe_result(reboot_reasons=waits)) == {
        "reason": "",
        "state": "left out",
        "away": False,
        "ours": False,
    }
    held = probe_result(reboot_reasons=waits, holds=[{"allocation_id": "a"}], node=node("us"))
    found = reboot_stays_up(held)
    assert found["reason"].startswith("Allocations hold the host's devices: a. ")
    assert found["state"] == "left out"
    assert found["away"] is False
    assert found["ours"] is True
    assert reboot_stays_up(held, with_holds=True)["reason"] == ""
    others = reboot_stays_up(probe_result(reboot_reasons=waits, node=node("others")))
    assert "outside bcd" in others["reason"]
    assert others["away"] is True
    assert others["ours"] is False
    gone = reboot_stays_up({"unreachable": True, "msg": "no route"})
    assert gone == {"reason": "Cannot probe the host: no route", "state": "left out", "away": True, "ours": False}
    assert reboot_stays_up(probe_result(rebooted_for=waits))["reason"].startswith("The host no longer needs a reboot")
    vain = reboot_stays_up(probe_result(reboot_reasons={"cpu": NO_EFFECT}))
    assert vain["state"] == "failed"
    assert reboot_stays_up(probe_result(reboot_reasons={"cpu": NO_EFFECT}), again=True)["reason"] == ""
    unknown = probe_result(reboot_reasons=waits, node=None, unreadable=["node: no answer"])
    assert reboot_stays_up(unknown)["away"] is True
    assert reboot_stays_up(unknown, cordon=False)["reason"] == ""
    assert reboot_stays_up(probe_result(reboot_reasons={"cpu": NO_EFFECT}, going_down="{{ x }}"))["ours"] is False


def fleet(*names: str, **more: Any) -> dict[str, Any]:
    return {
        name: {"bcd_before": probe_result(reboot_reasons={"cpu": WAITS}, **more), "bcd_pool": "p"} for name in names
    }


def test_a_bad_budget_is_an_error_of_the_filter() -> None:
    with pytest.raises(AnsibleFilterError, match="Invalid bcd_reboot_max_unavailable '0'"):
        reboot_plan([], {}, max_unavailable="0")


def test_hosts_with_the_same_message_are_reported_once() -> None:
    plan = reboot_plan(["a", "b"], fleet("a", "b"), max_unavailable="50%")
    assert plan["lines"] == [
        f"a, b: A reboot is needed. {WAITS}.",
        "pool p: 2 hosts, at most 1 unavailable at a time, up to 1 per wave",
        "  wave 1: a",
        "  wave 2: b",
    ]


def test_each_pool_has_the_variables_of_its_own_hosts() -> None:
    variables = {**fleet("a1", "a2"), **fleet("b1", "b2", "b3", holds=[{"allocation_id": "x"}])}
    for name in ("b1", "b2", "b3"):
        variables[name].update(bcd_pool="q", bcd_reboot_max_unavailable="100%", bcd_reboot_with_holds="yes")
    reach = list(variables)
    plan = reboot_plan(reach, variables, asked="a1")
    assert plan["waves"] == [["a1", "b1", "b2", "b3"], ["a2"]]
    turned = reboot_plan(reach[::-1], variables, max_unavailable="100%", with_holds=True, asked="b3")
    assert {pool: shown["allowed"] for pool, shown in turned["pools"].items()} == {"p": 1, "q": 3}
    for name in reach:
        variables[name]["bcd_before"] = probe_result(reboot_reasons={"cpu": WAITS}, holds=[{"allocation_id": "x"}])
    assert set(reboot_plan(reach, variables, max_unavailable="100%", with_holds=True, asked="b3")["left_out"]) == {
        "a1",
        "a2",
    }
    # A play's own variables are none of any host's, and hold for all.
    over = reboot_plan(reach, variables, max_unavailable=2, with_holds=True, asked="a1")
    assert {pool: shown["allowed"] for pool, shown in over["pools"].items()} == {"p": 2, "q": 2}
    assert over["left_out"] == {}


def test_a_bad_budget_of_another_host_is_an_error_that_names_it() -> None:
    variables = fleet("a", "b")
    variables["b"]["bcd_reboot_max_unavailable"] = "0%"
    with pytest.raises(AnsibleFilterError, match=r"^b: Invalid bcd_reboot_max_unavailable '0%'"):
        reboot_plan(["a", "b"], variables, asked="a")


def test_a_dry_run_on_one_host_applies_to_all() -> None:
    variables = fleet("a", "b")
    assert reboot_plan(["a", "b"], variables, asked="a")["dry"] is False
    variables["b"]["bcd_reboot_dry_run"] = True
    assert reboot_plan(["a", "b"], variables, asked="a")["dry"] is True


def test_a_host_lost_in_an_earlier_play_counts_as_not_probed() -> None:
    plan = reboot_plan(["a", "b"], fleet("a", "b"), lost=["a"])
    assert plan["failed"] == {"a": "The host did not respond."}
    assert plan["queue"] == []


@pytest.mark.parametrize(
    "mark", ["{{ 1 }}", "{% x %}", "{# x #}", "{{{{ 1 }}}}", "#jinja2: variable_start_string:'['\n[1]"]
)
def test_text_from_a_host_is_never_templated(mark: str) -> None:
    def texts(value: Any) -> Iterator[str]:
        if isinstance(value, dict):
            for key, item in value.items():
                yield from (key, *texts(item))
        elif isinstance(value, list):
            for item in value:
                yield from texts(item)
        elif isinstance(value, str):
            yield value

    variables = fleet("due", "vain", "held", "gone", "next")
    variables["due"]["bcd_before"] = probe_result(reboot_reasons={"cpu": mark})
    variables["vain"].update(bcd_pool="v", bcd_before=probe_result(reboot_reasons={"cpu": mark + "this boot has none"}))
    variables["held"]["bcd_before"] = probe_result(reboot_reasons={"cpu": WAITS}, holds=[{"allocation_id": mark}])
    variables["gone"].update(bcd_pool="g", bcd_before={"failed": True, "msg": mark})
    plan = reboot_plan(list(variables), variables)
    variables["due"]["bcd_reboot_outcome"] = {"state": "failed", "reason": mark, "away": True}
    found = list(texts([plan, reboot_turns(plan, variables, ["next"]), reboot_end(plan, variables)]))
    assert [text for text in found if re.search(r"\{[{%#]|\A#jinja2:", text)] == []


def test_reboot_outcomes_and_the_summary_come_from_host_variables() -> None:
    variables = fleet("a", "b", "c")
    plan = reboot_plan(["a", "b", "c"], variables)
    assert reboot_turns(plan, variables, ["a"]) == {"a": {"turn": "reboot", "reason": ""}}
    variables["a"]["bcd_reboot_outcome"] = {"state": "failed", "reason": "no  return\n", "away": True}
    [left] = reboot_turns(plan, variables, ["b"]).values()
    assert left == {"turn": "", "reason": "The rollout of pool p stopped at a: no return"}
    end = reboot_end(plan, variables, limit="p")
    assert end["stats"] == {
        "rebooted": [],
        "proved": [],
        "left_out": dict.fromkeys(("b", "c"), "The rollout of pool p stopped at a: no return"),
        "failed": {"a": "no return"},
        "waves": [["a"], ["b"], ["c"]],
    }
    assert end["failed"] == {
        "a": "a: no return. Not rebooted in pool p (2): b, c. Fix the host and run the playbook again, or exclude "
        "this host with --limit 'p:!a'."
    }
    assert reboot_turns(plan, variables, ["stranger"]) == {}
    assert reboot_end(plan, variables, planned=True)["failed"] == {}
