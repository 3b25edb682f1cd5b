# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Every cell of the table of what blocks what. The expected verdicts are those of docs/reference/tenants.md."""

from __future__ import annotations

import re

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import lease
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance.paused import (
    HOLD,
    Entry,
    Pause,
    save_pause,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.account import SOURCES
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.model import Kind
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.table import RULES, WORK, Action, Verdict
from tests.tools.paths import TOP
from tests.unit.entry.helper import helped
from tests.unit.fakes import hold_host, sick_host
from tests.unit.fakes.tenants import STATE
from tests.unit.tenants import actions

PAGE = (TOP / "docs/reference/tenants.md").read_text()
COLUMNS = {"Blocked by": "X", "Until paused": "c", "Drains and waits for": "d", "Only reports": "n"}


def table_rows(first_heading):
    """Yield the rows of the page's tables that begin with this heading, as their cells by heading."""
    for table in re.findall(rf"^\| {first_heading} \|.*\n(?:\|.*\n)+", PAGE, re.MULTILINE):
        headings, _rule, *rows = ([cell.strip() for cell in line.split("|")[1:-1]] for line in table.splitlines())
        yield from (dict(zip(headings, row, strict=True)) for row in rows)


def names_in(cell):
    return [name.strip("`") for name in cell.split(", ") if name]


def documented():
    groups = {row["Group"]: names_in(row["Tenants"]) for row in table_rows("Group")}
    kinds = [kind for row in table_rows("Tenant") for kind in names_in(row["Tenant"])]
    rules = {}
    for row in table_rows("Action"):
        verdicts = rules[row.pop("Action").lower()] = dict.fromkeys(kinds, "")
        for heading, cell in row.items():
            for name in names_in(cell):
                verdicts.update(dict.fromkeys(groups.get(name, [name]), COLUMNS[heading]))
    return rules


DOCUMENTED = documented()
# How to break each source, and the kinds of tenants that it hides.
UNREADABLE = {
    "hold": (lambda it: it.damaged("/etc/cdi/bcd-plain.json"), ["hold"]),
    "holds": (lambda it: it.denied(f"{STATE}/holds"), ["hold"]),
    "releases": (lambda it: (it.damaged(f"{STATE}/releasing.json"), it.pod()), ["release"]),
    "slurm": (lambda it: it.damaged(f"{STATE}/slurm-gres.json"), ["slurm"]),
    "passthrough": (lambda it: it.damaged(f"{STATE}/passthrough.json"), ["vfio"]),
    "slurmctld": (lambda it: it.silent_slurmctld(), ["slurm_job"]),
    "kubelet": (lambda it: it.silent_kubelet(), ["pod"]),
    "checkpoint": (lambda it: it.damaged_checkpoint(), ["pod", "init_pod"]),
    "proc": (lambda it: it.hidden_process(), ["guest", "pod", "container", "gpu_container", "process"]),
}


def verdict_of(action, kind):
    return DOCUMENTED[action.value.lower()][kind]


def run(action, request, add_tenant):
    """Return the tenant's name, whether the action happened, its text, and whether it drained the host."""
    steps = getattr(actions, "exercise" if action is Action.TEST else action.name.lower())(request)
    name = add_tenant(next(steps))
    return (name, *next(steps), None)[:4]


def test_every_cell_is_decided_and_documented():
    assert {
        action.value.lower(): {kind.value: RULES[action].verdict(kind).value.strip(".") for kind in Kind}
        for action in Action
    } == DOCUMENTED


def test_every_kind_has_one_source():
    assert sorted(kind.value for _read, _subject, kinds in SOURCES for kind in kinds) == sorted(it.value for it in Kind)


def cells():
    """`make test` has one tenant for each verdict of an action, and every tenant against a reset."""
    for action in Action:
        seen = set()
        for kind in Kind:
            verdict = RULES[action].verdict(kind)
            marks = pytest.mark.slow if verdict in seen and action is not Action.RESET else ()
            seen.add(verdict)
            yield pytest.param(action, kind.value, id=f"{action.name}-{kind.value}", marks=marks)


@pytest.mark.parametrize(("action", "kind"), list(cells()))
def test_a_cell(action, kind, request):
    name, happened, text, drained = run(action, request, lambda tenants: getattr(tenants, kind)())
    verdict = verdict_of(action, kind)
    assert happened == (verdict in ("", "n")), text
    assert name in text or verdict in ("", "d")
    outlasts_a_drain = verdict == "X" or (verdict == "d" and kind in ("gpu_container", "unlisted"))
    assert drained in (None, not outlasts_a_drain)


@pytest.mark.slow
@pytest.mark.parametrize("kind", [kind.value for kind in Kind if kind is not Kind.UNLISTED])  # a reboot cures that
def test_a_reboot_follows_the_rule_of_a_rollout(kind, request):
    steps = actions.rollout(request, "reboot")
    getattr(next(steps), kind)()
    happened, text, _drained = next(steps)
    assert happened == (verdict_of(Action.ROLLOUT, kind) == ""), text


@pytest.mark.parametrize("kind", [kind.value for kind in Kind if kind is not Kind.UNLISTED])  # a reset cures that
def test_a_reset_takes_no_mig_devices_that_it_cannot_recreate(kind, request):
    host = helped.stand_in(request.getfixturevalue("monkeypatch"), hold_host.hold_host(hold_host.H100))
    host.put(sick_host.KMSG, "")
    assert actions.converge(host, "mig-layout", {"layout": "3g.40gb:2"}).changed
    tenants = actions.tenants_of(host, request)
    getattr(tenants, kind)()
    result = sick_host.reset(tenants.gpu)
    assert result["pending"] == [], result
    assert len(tenants.card.instances) == 2, result


PAUSED = [action for action in Action if verdict_of(action, "kubernetes_hold") == "c"]


@pytest.mark.parametrize("kind", ["hold", "kubernetes_hold", "release", "pod"])
@pytest.mark.parametrize("action", [*PAUSED, Action.REPARTITION, Action.CHANGE_MPS, Action.MOVE_TO_VFIO], ids=str)
def test_a_cell_under_the_cordon_of_bcd(action, kind, request):
    _name, happened, text, _drained = run(action, request, lambda it: (getattr(it, kind)(), it.cordon()))
    assert happened == (verdict_of(action, kind) == "c" and kind != "hold"), text


@pytest.mark.parametrize("action", [*PAUSED, Action.REPARTITION, Action.CHANGE_MPS, Action.MOVE_TO_VFIO], ids=str)
def test_a_cell_of_a_paused_hold(action, request):
    def add_paused_hold(tenants):
        tenants.hold()
        save_pause(tenants.host, Pause(entries=(Entry(HOLD, "plain"),)))
        lease.FILE.save(tenants.host, lease.Lease("run", "a rollout", tenants.host.time(), 0))

    _name, happened, text, _drained = run(action, request, add_paused_hold)
    assert happened == (action in PAUSED), text


@pytest.mark.parametrize(
    ("cordon", "counts"),
    [
        ({"record": "kube-node-health.json"}, True),
        ({"by": "kubectl"}, False),
        ({"unschedulable": False}, False),
        ({"status": 503}, False),
    ],
)
def test_only_the_present_cordon_of_bcd_pauses_a_hold(cordon, counts, request):
    _name, happened, text, _drained = run(Action.RESET, request, lambda it: (it.kubernetes_hold(), it.cordon(**cordon)))
    assert happened == counts, text


@pytest.mark.parametrize(
    ("action", "source"),
    [
        pytest.param(action, source, id=f"{action.name}-{source}")
        for action in Action
        for source, (_break, kinds) in UNREADABLE.items()
        if any(verdict_of(action, kind) in ("X", "d") for kind in kinds)
        and (action, source) != (Action.OFFER, "kubelet")  # it is not asked: the plugin serves before it starts
    ],
)
def test_an_unreadable_source_blocks_what_its_tenants_would(action, source, request):
    _name, happened, text, _drained = run(action, request, UNREADABLE[source][0])
    assert not happened, text


@pytest.mark.parametrize("action", [Action.BIND, Action.GIVE_TO_SLURM, Action.ROLLOUT])
def test_no_kind_of_work_is_overlooked(action):
    assert [kind for kind in WORK if RULES[action].verdict(kind) is Verdict.ALLOW] == []
