# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Deciding from a host's probe whether it may reboot, and the messages that explain the decision."""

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
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.model import Kind, Tenant, unreadable
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.rollout.budget import RebootOptions
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.rollout.facts import parse_facts
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.rollout.host_state import reboot_state
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.rollout.waves import HostState

WAITS = "cpu: CPUs 2-3 are isolated from the next boot: reboot the node"
NO_EFFECT = (
    "cpu: CPUs 2-3 are isolated from the next boot (booted without the argument: it was in place): reboot the node"
)


def probe_result(**more: Any) -> dict[str, Any]:
    """A registered result of host_info, of a host that waits for nothing."""
    facts = {
        "reboot_required": bool(more.get("reboot_reasons")),
        "reboot_reasons": {},
        "rebooted_for": {},
        "holds": [],
        "going_down": "",
        "node": {},
        "unreadable": [],
    }
    return {"changed": False, "ansible_facts": {"bcd": {**facts, **more}}}


def one(result: Any, wishes: RebootOptions = RebootOptions(), **variables: Any) -> HostState:  # noqa: B008 - a value
    return reboot_state("one", parse_facts(result or {}), variables, True, wishes)


def node(cordoned_by: str | None = None, ready: bool = True) -> dict[str, Any]:
    return {"name": "n", "ready": ready, "cordoned_by": cordoned_by}


def test_a_host_with_a_pending_reboot_is_due_in_its_pool_and_site() -> None:
    found = one(probe_result(reboot_reasons={"cpu": WAITS}), bcd_pool="p", bcd_site="fra")
    assert found == HostState("one", "p", "fra", is_due=True)


@pytest.mark.parametrize(
    ("result", "why"),
    [
        ({"unreachable": True, "msg": "no\n route"}, "Cannot probe the host: no route"),
        ({"failed": True, "msg": "no python"}, "Cannot probe the host: no python"),
        (None, "The host did not respond."),
    ],
)
def test_a_host_that_cannot_be_probed_stays_unavailable(result: Any, why: str) -> None:
    found = one(result)
    assert (found.probe_error, found.unavailable, found.stays_unavailable) == (why, "cannot be probed", True)


def test_an_unreadable_state_file_is_reported_once() -> None:
    lines = [f"{key}: reboot.json: Permission denied" for key in ("reboot_required", "reboot_reasons", "rebooted_for")]
    facts = {"reboot_required": None, "reboot_reasons": None, "rebooted_for": None, "unreadable": [*lines, "gpus: x"]}
    assert "become" not in one(probe_result(**facts, denied=["gpus"])).error
    found = one(probe_result(**facts, denied=["reboot_required"]))
    assert found.error == (
        "Cannot read the host's reboot reasons from its state file: reboot.json: Permission denied. Only root can read "
        "it: set become."
    )


def test_the_fact_and_not_the_wording_says_that_a_reboot_had_no_effect() -> None:
    assert "had no effect" in one(probe_result(reboot_reasons={"cpu": WAITS}, ineffective_reboots=["cpu"])).error
    assert one(probe_result(reboot_reasons={"cpu": NO_EFFECT}, ineffective_reboots=[])).error == ""
    assert one(probe_result(reboot_reasons={"cpu": WAITS, "iommu": WAITS}, ineffective_reboots=["cpu"])).error == ""


def test_a_reboot_without_effect_is_repeated_only_for_another_reason_or_on_request() -> None:
    assert one(probe_result(reboot_reasons={"cpu": NO_EFFECT})).error.startswith(
        f"{NO_EFFECT}. The last reboot had no effect"
    )
    assert one(probe_result(reboot_reasons={"cpu": NO_EFFECT, "iommu": WAITS})).error == ""
    assert one(probe_result(reboot_reasons={"cpu": NO_EFFECT}), RebootOptions(again=True)).error == ""


def test_holds_prevent_a_reboot_unless_overridden() -> None:
    held = probe_result(
        reboot_reasons={"cpu": WAITS}, tenants=[Tenant(Kind.HOLD, name, None, "").facts() for name in "ba"]
    )
    assert one(held).skip_reason.startswith("Allocations hold the host's devices: a, b. Release them")
    assert one(held, RebootOptions(with_holds=True)).skip_reason == ""
    unread = probe_result(tenants=[unreadable(Kind.HOLD, "the holds", "/etc/cdi: I/O error").facts()])
    assert "the holds cannot be determined (/etc/cdi: I/O error)" in one(unread).skip_reason


def test_bcd_and_foreign_cordons_are_distinguished() -> None:
    ours = one(probe_result(node=node("us")))
    assert (ours.cordoned, ours.stays_unavailable, bool(ours.unavailable)) == (True, False, True)
    others = one(probe_result(node=node("others")))
    assert (others.cordoned, others.stays_unavailable) == (False, True)
    assert "kubectl uncordon n" in others.skip_reason
    unready = one(probe_result(node=node(ready=False)))
    assert (unready.unavailable, unready.stays_unavailable, unready.skip_reason) == (
        "its Node n is not ready",
        False,
        "",
    )
    assert one(probe_result(node=node())).unavailable == ""


def test_a_stale_cordon_record_is_cleared_and_uses_no_budget() -> None:
    found = one(probe_result(node={**node(), "remembered": True}))
    assert (found.cordoned, found.unavailable) == (True, "")
    assert one(probe_result(node={**node(), "remembered": False})).cordoned is False
    plan = reboot_plan(["a"], {"a": {"bcd_before": probe_result(node={**node(), "remembered": True})}})
    assert (plan["turns"], plan["pools"][""]["room"]) == ({"a": "release"}, 1)


def test_a_node_that_cannot_be_queried_is_unavailable_unless_cordoning_is_off() -> None:
    away = probe_result(node=None, unreadable=["node: https://10.0.0.1:6443 does not answer"])
    proof = probe_result(node=None, unreadable=["node: no answer"], rebooted_for={"cpu": WAITS})
    assert one(proof).is_due  # left out, and named
    found = one(away)
    assert (found.stays_unavailable, found.unavailable) == (True, "its Node cannot be queried")
    assert found.is_refused
    assert "https://10.0.0.1:6443 does not answer. To reboot without a cordon" in found.skip_reason
    assert one(away, RebootOptions(cordon=False)) == HostState("one", "")
    assert one(away, RebootOptions(cordon=False, drain=True)).stays_unavailable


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


def test_a_host_that_is_already_shutting_down_is_skipped() -> None:
    found = one(probe_result(going_down="systemd is stopping it", rebooted_for={"cpu": WAITS}))
    assert (found.skip_reason, found.stays_unavailable, found.is_due) == (
        "The host is already shutting down: systemd is stopping it.",
        True,
        True,
    )


# -- when its turn comes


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
    assert (found["state"], found["away"], found["ours"]) == ("left out", False, True)
    assert reboot_stays_up(held, with_holds=True)["reason"] == ""
    others = reboot_stays_up(probe_result(reboot_reasons=waits, node=node("others")))
    assert ("outside bcd" in others["reason"], others["away"], others["ours"]) == (True, True, False)
    gone = reboot_stays_up({"unreachable": True, "msg": "no route"})
    assert gone == {"reason": "Cannot probe the host: no route", "state": "left out", "away": True, "ours": False}
    assert reboot_stays_up(probe_result(rebooted_for=waits))["reason"].startswith("The host no longer needs a reboot")
    vain = reboot_stays_up(probe_result(reboot_reasons={"cpu": NO_EFFECT}))
    assert (vain["state"], reboot_stays_up(probe_result(reboot_reasons={"cpu": NO_EFFECT}), again=True)["reason"]) == (
        "failed",
        "",
    )
    unknown = probe_result(reboot_reasons=waits, node=None, unreadable=["node: no answer"])
    assert (reboot_stays_up(unknown)["away"], reboot_stays_up(unknown, cordon=False)["reason"]) == (True, "")
    assert reboot_stays_up(probe_result(reboot_reasons={"cpu": NO_EFFECT}, going_down="{{ x }}"))["ours"] is False


# -- the filters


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


@pytest.mark.parametrize(
    "reason",
    [
        "cpu: CPUs 2-3 are not isolated. The kernel booted without the argument, although GRUB was configured.",
        "iommu: The kernel booted with the arguments but reports no IOMMU, so it is disabled in the firmware.",
        "hugepages: Found 3 of 4 pages, although the kernel booted with hugepagesz=1G hugepages=4.",
        "hugepages: 3 of 4, although this boot has hugepagesz=1G hugepages=4",  # stored by an older release
    ],
)
def test_every_wording_of_an_ineffective_reboot_stops_the_rollout(reason):
    assert "The last reboot had no effect" in one(probe_result(reboot_reasons={"unit": reason})).error


def slurm_node(drained_by: str, purposes: tuple[str, ...] = (), **more: Any) -> dict[str, Any]:
    fields = {"name": "s", "state": ["IDLE", "DRAIN"], "reason": "", "jobs": [], "ready": True}
    return {**fields, "drained_by": drained_by, "purposes": purposes, **more}


@pytest.mark.parametrize(
    ("slurm", "unavailable", "cordoned"),
    [
        (slurm_node("us", ("maintenance",)), "by an earlier run", True),
        (slurm_node("us", ("health",)), "by a health check", False),
        (slurm_node("others", jobs=["4"]), "is out of service", False),
        (slurm_node("others", state=["ALLOCATED", "DRAIN"]), "is out of service", False),
    ],
)
def test_a_drained_slurm_node_uses_the_budget(slurm: dict[str, Any], unavailable: str, cordoned: bool) -> None:
    found = one(probe_result(slurm_node=slurm))
    assert (unavailable in found.unavailable, found.cordoned) == (True, cordoned)


def test_a_host_with_an_ineffective_reboot_has_yet_to_be_verified() -> None:
    assert one(probe_result(ineffective_reboots=["cpu"])).was_rebooted


def test_only_a_host_that_could_be_rebooted_is_judged_by_its_holds_and_its_next_kernel() -> None:
    kernel = {"next_kernel": {"release": "6.9", "nvidia_module": False}}
    assert one(probe_result(**kernel)).skip_reason == ""
    for more in (kernel, {"holds": [{"allocation_id": "a"}]}):
        assert (
            "outside bcd" in one(probe_result(reboot_reasons={"cpu": WAITS}, node=node("others"), **more)).skip_reason
        )


def test_a_host_without_the_fact_of_a_node_is_no_worker() -> None:
    assert one(probe_result(node=None)).unavailable == ""


def test_a_slurm_node_that_cannot_be_queried_gets_no_advice_about_cordons() -> None:
    found = one(probe_result(slurm_node=None, unreadable=["slurm_node: Down."]))
    assert found.skip_reason == "Cannot determine whether the host runs Slurm jobs: Down."
