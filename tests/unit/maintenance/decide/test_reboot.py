# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Deciding from a host's probe whether it may reboot, and the messages that explain the decision."""

from __future__ import annotations

from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.model import Kind, Tenant, unreadable
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.blocker import Effect
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.options import Options
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.pool.member import Member
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.variables.options import read_options
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.variables import Variables
from tests.unit.maintenance.support.decisions import decide_reboot, member_of
from tests.unit.maintenance.support.probes import NO_EFFECT, WAITS, node, probe_result


def one(probe: Any, host_vars: Any = None, **given: Any) -> Member:
    chosen = Options("reboot", {"kubernetes": "cordon", **given})
    return member_of("one", probe, chosen, decide_reboot(probe, chosen), **host_vars or {})


def message(member: Member, code: str, effect: Effect) -> str:
    """Return the message of the host's blocker, which must have this code and effect."""
    assert member.blocker.code == code
    assert member.effect == effect
    return member.blocker.message


def test_a_host_with_a_pending_reboot_is_due_in_its_pool_and_site() -> None:
    found = one(probe_result(reboot_reasons={"cpu": WAITS}), {"bcd_pool": "p", "bcd_site": "fra"})
    assert found == Member("one", "p", "fra", canary=1, is_due=True)


@pytest.mark.parametrize(
    ("result", "why"),
    [
        ({"unreachable": True, "msg": "no\n route"}, "Cannot probe the host: no route."),
        ({"failed": True, "msg": "no python"}, "Cannot probe the host: no python."),
        ({}, "Cannot probe the host: The host did not respond."),
    ],
)
def test_a_host_that_cannot_be_probed_stays_unavailable(result: Any, why: str) -> None:
    found = one(result)
    assert message(found, "Unreachable", Effect.FAIL) == why
    assert found.unavailable == "cannot be probed"
    assert found.stays_unavailable is True


def test_an_unreadable_state_file_is_reported_once() -> None:
    lines = [f"{key}: reboot.json: Permission denied" for key in ("reboot_required", "reboot_reasons", "rebooted_for")]
    facts = {"reboot_required": None, "reboot_reasons": None, "rebooted_for": None, "unreadable": [*lines, "gpus: x"]}
    assert "become" not in one(probe_result(**facts, denied=["gpus"])).blocker.message
    found = one(probe_result(**facts, denied=["reboot_required"]))
    assert message(found, "StateUnreadable", Effect.STOP_POOL) == (
        "Cannot read the host's reboot reasons from its state file: reboot.json: Permission denied. Only root can read "
        "it: add --become."
    )


def test_the_fact_and_not_the_wording_says_that_a_reboot_had_no_effect() -> None:
    found = one(probe_result(reboot_reasons={"cpu": WAITS}, ineffective_reboots=["cpu"]))
    assert "had no effect" in message(found, "RebootIneffective", Effect.STOP_POOL)
    assert one(probe_result(reboot_reasons={"cpu": NO_EFFECT}, ineffective_reboots=[])).blocker is None
    assert one(probe_result(reboot_reasons={"cpu": WAITS, "iommu": WAITS}, ineffective_reboots=["cpu"])).blocker is None


def test_a_reboot_without_effect_is_repeated_only_for_another_reason_or_on_request() -> None:
    found = one(probe_result(reboot_reasons={"cpu": NO_EFFECT}, ineffective_reboots=["cpu"]))
    assert message(found, "RebootIneffective", Effect.STOP_POOL).startswith(
        f"{NO_EFFECT}. The last reboot had no effect"
    )
    both = {"cpu": NO_EFFECT, "iommu": WAITS}
    assert one(probe_result(reboot_reasons=both, ineffective_reboots=["cpu"])).blocker is None
    assert one(probe_result(reboot_reasons={"cpu": NO_EFFECT}, ineffective_reboots=["cpu"]), again=True).blocker is None


def test_holds_that_are_not_kept_prevent_a_reboot_unless_overridden() -> None:
    held = probe_result(
        reboot_reasons={"cpu": WAITS}, tenants=[Tenant(Kind.HOLD, name, None, "").facts() for name in "ba"]
    )
    not_kept = one(held, keep_holds=False)
    assert message(not_kept, "DevicesHeld", Effect.SKIP).startswith(
        "Allocations hold the host's devices: a, b. Release them"
    )
    assert one(held, with_holds=True).blocker is None
    unread = probe_result(
        reboot_reasons={"cpu": WAITS}, tenants=[unreadable(Kind.HOLD, "the holds", "/etc/cdi: I/O error").facts()]
    )
    assert "the holds cannot be determined (/etc/cdi: I/O error)" in message(one(unread), "DevicesHeld", Effect.SKIP)


def test_bcd_and_foreign_cordons_are_distinguished() -> None:
    ours = one(probe_result(node=node("us")))
    assert ours.unfinished_work.needs_release is True
    assert ours.stays_unavailable is False
    assert ours.unavailable
    others = one(probe_result(node=node("others")))
    assert others.unfinished_work.needs_release is False
    assert others.stays_unavailable is True
    assert "kubectl uncordon n" in message(others, "TakenOutByOthers", Effect.SKIP)
    unready = one(probe_result(node=node(ready=False)))
    assert unready.unavailable == "its Node n is not ready"
    assert unready.stays_unavailable is False
    assert unready.blocker is None
    assert one(probe_result(node=node())).unavailable == ""


def test_a_stale_cordon_record_is_cleared_and_uses_no_budget() -> None:
    found = one(probe_result(node={**node(), "remembered": True}))
    assert found.unfinished_work.needs_release is True
    assert found.unavailable == ""
    assert one(probe_result(node={**node(), "remembered": False})).unfinished_work.needs_release is False


def test_a_node_that_cannot_be_queried_is_unavailable_unless_cordoning_is_off() -> None:
    away = probe_result(node=None, unreadable=["node: https://10.0.0.1:6443 does not answer"])
    unverified = probe_result(node=None, unreadable=["node: no answer"], rebooted_for={"cpu": WAITS})
    assert one(unverified).is_due  # left out, and named
    found = one(away)
    assert found.stays_unavailable is True
    assert found.unavailable == "its Node cannot be queried"
    assert found.effect is Effect.FAIL
    assert (
        "https://10.0.0.1:6443 does not answer. Add the extra variables bcd_reboot_cordon=false"
        in found.blocker.message
    )
    ignored = one(away, kubernetes="ignore")
    assert ignored.blocker is None
    assert ignored.unavailable == ""
    drains = read_options(Variables({"bcd_reboot_cordon": False, "bcd_reboot_drain": True}, None), "reboot")
    assert decide_reboot(away, drains).stays_unavailable


def test_a_host_that_is_already_shutting_down_is_skipped() -> None:
    found = one(probe_result(going_down="systemd is stopping it", rebooted_for={"cpu": WAITS}))
    assert found.blocker.message == "The host is already shutting down: systemd is stopping it."
    assert found.stays_unavailable is True
    assert found.is_due is True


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
    assert unavailable in found.unavailable
    assert found.unfinished_work.needs_release == cordoned


def test_a_host_with_an_ineffective_reboot_has_yet_to_be_verified() -> None:
    assert one(probe_result(ineffective_reboots=["cpu"])).unfinished_work.needs_verification


def test_only_a_host_that_could_be_rebooted_is_judged_by_its_holds_and_its_next_kernel() -> None:
    kernel = {"next_kernel": {"release": "6.9", "nvidia_module": False}}
    assert one(probe_result(**kernel)).blocker is None
    for more in (kernel, {"holds": [{"allocation_id": "a"}]}):
        assert (
            "outside bcd"
            in one(probe_result(reboot_reasons={"cpu": WAITS}, node=node("others"), **more)).blocker.message
        )


def test_a_host_without_the_fact_of_a_node_is_no_worker() -> None:
    assert one(probe_result(node=None)).unavailable == ""


def test_a_slurm_node_that_cannot_be_queried_gets_no_advice_about_cordons() -> None:
    found = one(probe_result(slurm_node=None, unreadable=["slurm_node: Down."]))
    assert found.blocker.message == "Cannot determine whether the host runs Slurm jobs: Down."
