# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The pass report's table, built from module results."""

from __future__ import annotations

from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.terminal.pass_table import PassReport
from tests.unit.report.plans import REBOOT, WRITE, governors, holds, plan, refused, stuck, unit, waits


def lines_of(**results: Any) -> list[str]:
    report = PassReport()
    for host, result in results.items():
        report.add(host.replace("_", "-"), result)
    return report.lines()


def cells(line: str) -> list[str]:
    return [cell for cell in line.split("  ") if cell]


def test_a_run_without_this_collection_prints_nothing() -> None:
    report = PassReport()
    assert not report.add("a", {"changed": True, "stdout": "x"})
    assert not report.add("a", {"unit": "ssh.service", "state": "started"})
    report.add_error("b", "unreachable: no route", is_bcd_task=False)
    assert report.lines() == []
    report.add_error("b", "the module was killed")
    assert [cell.strip() for cell in cells(report.lines()[0])] == ["host", "state", "changed", "waits for", "failed"]
    assert [cell.strip() for cell in cells(report.lines()[1])] == ["b", "no result", "-", "-", "-"]


def test_each_host_has_a_line_and_the_reasons_follow() -> None:
    host = plan(
        "PROGRESSING",
        unit("kernel-modules", changed=True),
        refused("sysctl", "kernel.core_pattern is refused"),
        unit("hugepages", "progressing", pending=waits("RebootRequired", "hugepages: 4 pages: reboot the node")),
        unit("cpu", "progressing", pending=waits("RebootRequired", REBOOT), changed=True),
    )
    lines = lines_of(debian=host, rhel=plan("CONVERGED", unit("cpu")))
    assert [word.strip() for word in cells(lines[0])] == ["host", "state", "changed", "waits for", "failed"]
    assert [word.strip() for word in cells(lines[1])] == [
        "debian",
        "failed",
        "kernel-modules, cpu",
        "RebootRequired: hugepages, cpu",
        "Refused: sysctl",
    ]
    assert [word.strip() for word in cells(lines[2])] == ["rhel", "converged", "-", "-", "-"]
    assert lines[3:] == [
        "debian: sysctl: kernel.core_pattern is refused. Fix this before retrying.",
        "debian: hugepages: 4 pages: reboot the node",
        f"debian: {REBOOT}",
    ]


def test_agent_repairs_take_one_line_per_host() -> None:
    repairs = [{"at": 1, "unit": unit, "action": "a step"} for unit in ("sysctl", "sysctl", "devices")]
    last = {"at": 1, "boot_id": "", "host": {"state": "CONVERGED", "message": ""}, "devices": None}
    several, one, none = (
        {**plan("CONVERGED", unit("cpu")), "agent": {"last": last, "repairs": repairs[:number]}} for number in (3, 1, 0)
    )
    assert lines_of(a=several, b=one, c=none, d=plan("CONVERGED", unit("cpu")))[5:] == [
        "a: note: bcd agent repaired drift since the last run: sysctl, devices (3 steps).",
        "b: note: bcd agent repaired drift since the last run: sysctl (1 step).",
    ]


def test_single_unit_results_add_up_to_their_host() -> None:
    report = PassReport()
    assert report.add("a", unit("sysctl", "progressing", steps=[WRITE], changed=True))
    assert report.add("a", unit("sysctl"))
    assert report.add("a", refused("cpu", "cpu: CPU 0 is never isolated"))
    table = report.lines()
    assert [word.strip() for word in cells(table[1])] == ["a", "failed", "sysctl", "-", "Refused: cpu"]
    assert table[2:] == ["a: cpu: CPU 0 is never isolated. Fix this before retrying."]


@pytest.mark.parametrize(
    ("reasons", "steps", "state"),
    [
        ({"cpu": "RebootRequired", "iommu": "RebootRequired"}, [], "progressing (reboot)"),
        ({}, [WRITE], "progressing (drift)"),
        ({"cpu": "RebootRequired"}, [WRITE], "progressing (drift, then reboot)"),
        ({"nvidia-driver": "HeldBack"}, [WRITE], "progressing (held back by max_disruption)"),
        ({"k8s-join": "NotReady"}, [], "progressing (k8s-join not ready)"),
        ({"cpu": "RebootRequired", "mig-layout": "Busy"}, [], "progressing (mig-layout busy, reboot)"),
        ({"cpu": "Busy", "iommu": "Busy"}, [], "progressing (2 units busy)"),
        ({"cpu": "ReasonOfANewerHost"}, [], "progressing"),
    ],
)
def test_the_table_names_the_wait_and_the_json_keeps_the_state(reasons, steps, state):
    units = [unit(name, "progressing", pending=waits(reason, "Not yet.")) for name, reason in reasons.items()]
    report = PassReport()
    report.add("a", plan("PROGRESSING", unit("sysctl", "progressing" if steps else "converged", steps=steps), *units))
    assert cells(report.lines()[1])[1].strip() == state
    assert report.document()["hosts"]["a"]["state"] == "progressing"


def test_hosts_without_a_result_are_named() -> None:
    report = PassReport()
    report.add("a", plan("CONVERGED"))
    report.add_error("b", "unreachable: no\n route")
    report.add("c", plan("FAILED", message="the unit cpu is named twice"))
    lines = report.lines()
    assert [cells(line)[1].strip() for line in lines[1:4]] == ["no result", "no result", "converged"]
    assert lines[4:] == ["b: unreachable: no route", "c: the unit cpu is named twice"]


def test_a_message_shared_by_many_hosts_is_one_line() -> None:
    waiting = plan("PROGRESSING", unit("cpu", "progressing", pending=waits("RebootRequired", REBOOT)))
    assert lines_of(a=waiting, b=waiting)[3:] == [f"a, b: {REBOOT}"]
    many = lines_of(**{f"h{number}": waiting for number in range(9)})
    assert many[10:] == [f"h0, h1, h2, h3, 5 more: {REBOOT}"]


def test_messages_that_differ_only_in_the_host_name_share_a_line() -> None:
    def waiting(host: str) -> dict[str, Any]:
        join = {"action": f"join https://10.0.0.1:6443 as {host}", "disruption": "none", "done": False}
        notes = [f"join https://10.0.0.1:6443 as {host} needs a secret"]
        return plan("PROGRESSING", unit("k8s-join", "progressing", steps=[join], notes=notes))

    def lines(*hosts: str) -> list[str]:
        report = PassReport()
        for host in hosts:
            report.add(host, waiting(host), planned=True)
        return report.lines()[len(hosts) + 1 :]

    join = "k8s-join: join https://10.0.0.1:6443 as "
    assert lines("w-1", "w-2") == [
        f"w-1, w-2: note: {join}<host name> needs a secret",
        "w-1, w-2 would:",
        f"  1. {join}<host name>",
    ]
    assert lines("w-1") == [f"w-1: note: {join}w-1 needs a secret", "w-1 would:", f"  1. {join}w-1"]


def test_a_host_s_name_inside_a_longer_one_stays() -> None:
    def failing(message: str) -> dict[str, Any]:
        return plan("FAILED", refused("k8s-join", message))

    lines = lines_of(w_1=failing("k8s-join: see w-10 and w-1.example.com"), w_2=failing("k8s-join: see w-20 of w-2."))
    assert [line.removesuffix(" Fix this before retrying.") for line in lines[3:]] == [
        "w-1: k8s-join: see w-10 and w-1.example.com.",
        "w-2: k8s-join: see w-20 of w-2.",
    ]


def test_a_condition_of_a_converged_unit_is_reported() -> None:
    drift = {
        "type": "KubernetesTaintsDrift",
        "status": "true",
        "reason": "NodeRestriction",
        "message": "an admin runs x",
    }
    down = {"type": "FabricManagerDown", "status": "true", "reason": "NotRunning", "message": "it is down"}
    waiting = unit(
        "fabric-manager", "progressing", pending=waits("NotReady", "the fabric is not up"), conditions=[down]
    )
    lines = lines_of(a=plan("PROGRESSING", unit("k8s-join", conditions=[drift], notes=["x stays"]), waiting))
    assert lines[2:] == [
        "a: fabric-manager: the fabric is not up",
        "a: k8s-join: KubernetesTaintsDrift: an admin runs x",
        "a: note: k8s-join: x stays",
    ]


def test_failures_come_first() -> None:
    wait = unit("cpu", "progressing", pending=waits("RebootRequired", REBOOT))
    lines = lines_of(
        a=plan("PROGRESSING", wait), b=plan("PROGRESSING", wait, stuck("sysctl", "I/O error")), c=plan("CONVERGED")
    )
    shown = [[cell.strip() for cell in cells(line)[:2]] for line in lines[1:4]]
    assert shown == [["b", "failed"], ["a", "progressing (reboot)"], ["c", "converged"]]
    assert lines[4:] == ["b: sysctl: I/O error. A retry may help.", f"b, a: {REBOOT}"]


def test_an_error_of_every_unit_is_reported_once() -> None:
    lines = lines_of(a=plan("PROGRESSING", *(stuck(name, "another pass") for name in ("sysctl", "cpu", "iommu"))))
    assert cells(lines[1])[-1].strip() == "StepFailed: all units"
    assert lines[2:] == ["a: all units: another pass. A retry may help."]
    lines = lines_of(a=plan("PROGRESSING", stuck("sysctl", "no"), stuck("cpu", "no"), unit("iommu")))
    assert lines[2:] == ["a: sysctl, cpu: no. A retry may help."]


def test_a_shared_failure_is_marked_where_it_is_retryable() -> None:
    lines = lines_of(a=plan("FAILED", stuck("cpu", "no", retryable=False)), b=plan("PROGRESSING", stuck("cpu", "no")))
    assert lines[3:] == ["a: cpu: no. Fix this before retrying.", "b: cpu: no. A retry may help."]


def test_a_plan_lists_its_steps() -> None:
    restart = {"action": "restart x.service", "disruption": "service", "done": False}
    later = {"action": "sysctl: known after the module tun is loaded", "disruption": "none", "done": False}
    planned = plan(
        "PROGRESSING",
        unit("sysctl", "progressing", steps=[WRITE, restart, later], changed=True),
        unit("cpu", "progressing", steps=governors(128), pending=waits("RebootRequired", REBOOT)),
    )
    report = PassReport()
    assert report.add("b", planned, planned=True)
    assert report.add("a", planned, planned=True)
    assert report.add("c", plan("CONVERGED", unit("cpu")), planned=True)
    lines = report.lines()
    assert [cell.strip() for cell in cells(lines[0])] == ["host", "state", "would change", "would wait for", "failed"]
    assert lines[4:] == [
        f"a, b: {REBOOT}",
        "a, b would:",
        "  1. sysctl: write /etc/sysctl.d/90-bcd.conf",
        "  2. sysctl: restart x.service (service)",
        "  3. sysctl: known after the module tun is loaded",
        "  4. cpu: set the governor of CPU 0 to performance (now: powersave), and 127 similar",
    ]


def test_steps_left_by_a_pass_are_not_shown_as_a_plan() -> None:
    report = PassReport()
    report.add("a", unit("sysctl", "progressing", steps=[WRITE]))
    assert report.lines()[2:] == ["a: sysctl: Still to do: write /etc/sysctl.d/90-bcd.conf."]


def test_notes_are_short_and_come_last() -> None:
    stays = unit("cpu", notes=["cpu: the governor stays", "x" * 500], pending=waits("Busy", "cpu: in use"))
    lines = lines_of(a=plan("PROGRESSING", stays), b=plan("PROGRESSING", stays))
    assert lines[3:5] == ["a, b: cpu: in use", "a, b: note: cpu: the governor stays"]
    note = " ".join(map(str.strip, lines[5:]))
    assert note.startswith("a, b: note: cpu: xxx")
    assert note.endswith("x ...")
    assert len(note) < 340


def test_a_long_note_is_cut_between_words() -> None:
    lines = lines_of(a=plan("CONVERGED", unit("nvidia-driver", notes=["the sources offer" + " 580.95.05" * 40])))
    assert lines[-1].endswith(" 580.95.05 ...")


def test_a_host_whose_last_module_died_is_failed() -> None:
    report = PassReport()
    report.add("a", unit("sysctl"))
    report.add_error("a", "the module was killed")
    assert [cell.strip() for cell in cells(report.lines()[1])][:2] == ["a", "failed"]
    report.add("a", plan("CONVERGED", unit("sysctl")))
    assert [cell.strip() for cell in cells(report.lines()[1])][:2] == ["a", "converged"]


def test_a_failure_remains_until_its_unit_is_retried() -> None:
    report = PassReport()
    report.add("a", plan("PROGRESSING", stuck("sysctl", "I/O error")))
    report.add("a", plan("PROGRESSING", unit("sysctl", "progressing", steps=[WRITE])))
    assert [cell.strip() for cell in cells(report.lines()[1])] == ["a", "failed", "-", "-", "StepFailed: sysctl"]
    assert report.lines()[2:] == ["a: sysctl: I/O error. A retry may help."]
    report.add("a", plan("CONVERGED", unit("sysctl")))
    assert [cell.strip() for cell in cells(report.lines()[1])] == ["a", "converged", "-", "-", "-"]


# -- what a task with no_log came to, by the fact that is kept of it

JOIN = waits("NotReady", "k8s-join: join needs the secret 'vault:pool', which was not given")


def test_the_result_of_a_hidden_task_replaces_the_earlier_one() -> None:
    report = PassReport()
    report.add("a", plan("PROGRESSING", unit("k8s-join", "progressing", pending=JOIN), unit("sysctl", changed=True)))
    assert report.add_status("a", plan("CONVERGED", unit("k8s-join", changed=True), unit("sysctl")))
    assert [cell.strip() for cell in cells(report.lines()[1])] == ["a", "converged", "sysctl, k8s-join", "-", "-"]
    assert len(report.lines()) == 2


def test_a_failed_lookup_is_reported_beside_the_unit_that_waits_for_it() -> None:
    report = PassReport()
    left = plan("PROGRESSING", unit("k8s-join", "progressing", pending=JOIN), message="k8s-join: join needs the secret")
    report.add_status("a", {**left, "failed": True, "msg": "the vault is sealed"})
    assert [cell.strip() for cell in cells(report.lines()[1])][:2] == ["a", "failed"]
    assert report.lines()[2:] == ["a: the vault is sealed", f"a: {JOIN[0]['message']}"]


def test_a_hidden_failure_of_a_unit_is_reported_once() -> None:
    report = PassReport()
    failed = plan("PROGRESSING", stuck("k8s-join", "the token has expired"), message="k8s-join: the token has expired")
    report.add_status("a", {**failed, "failed": True, "msg": "k8s-join: the token has expired"})
    assert report.lines()[2:] == ["a: k8s-join: the token has expired. A retry may help."]


# -- holds


def test_the_holds_are_a_unit_of_their_host() -> None:
    host = PassReport()
    host.add("node", plan("CONVERGED", unit("sysctl", changed=True)))
    host.add("node", holds("converged", changed=True))
    assert cells(host.lines()[1]) == ["node", "converged", "sysctl, devices", "-", "-"]
    assert len(host.lines()) == 2


def test_an_assignment_that_failed_is_reported_by_its_allocation() -> None:
    host = PassReport()
    host.add("node", plan("CONVERGED", unit("sysctl")))
    host.add("node", holds("failed", ("alloc_2", "GPU-a is assigned to alloc_1"), message="not this one"))
    host.add("node", unit("devices", changed=True))  # events were acknowledged: that says nothing of the holds
    lines = host.lines()
    assert cells(lines[1]) == ["node", "failed", "-", "-", "AssignmentFailed: devices"]
    assert lines[2:] == [
        "node: devices: alloc_2: GPU-a is assigned to alloc_1. Fix this before retrying.",
    ]


def test_a_failed_hold_step_is_reported_with_all_its_errors() -> None:
    host = PassReport()
    message = "alloc_2: it is taken; cannot write /etc/cdi/bcd-alloc_1.json: No space left on device"
    more = {"reason": "StepFailed", "retryable": True}
    host.add("node", holds("progressing", ("alloc_2", "it is taken"), message=message, **more))
    assert host.lines()[2:] == [f"node: devices: {message}. A retry may help."]


def test_refused_hold_options_are_reported_unchanged() -> None:
    host = PassReport()
    refused = {"reason": "Refused", "retryable": False, "msg": "devices: the allocation alloc_1 is there twice"}
    host.add("node", holds("failed", message="x", **refused))
    assert host.lines()[2:] == [
        "node: devices: the allocation alloc_1 is there twice. Fix this before retrying.",
    ]


# -- what others' text may not do


def test_names_and_messages_cannot_control_the_terminal() -> None:
    report = PassReport()
    report.add("a\x1b[2J", plan("PROGRESSING", stuck("sysctl", "no\x1b]0;owned\x07\n\u202etxet")))
    report.add_error("b", "unreachable: \x9b31mred")
    report.add("c", plan("CONVERGED", unit("cpu", notes=["x\x1b[1Ay"])), planned=True)
    lines = report.lines()
    assert all(line.isprintable() for line in lines)
    assert lines[4:] == [
        r"a\x1b[2J: sysctl: no\x1b]0;owned\x07",
        r"    \u202etxet. A retry may help.",
        r"b: unreachable: \x9b31mred",
        r"c: note: cpu: x\x1b[1Ay",
    ]


def test_columns_align_in_any_script() -> None:
    lines = lines_of(**dict.fromkeys(("节点", "node"), plan("CONVERGED")))
    assert lines == [
        "host  state      changed  waits for  failed",
        "node  converged  -        -          -",
        "节点  converged  -        -          -",
    ]


# -- the same as a document


def test_the_document_matches_the_table() -> None:
    report = PassReport()
    waiting = unit("cpu", "progressing", pending=waits("RebootRequired", REBOOT), changed=True)
    report.add("b", plan("PROGRESSING", refused("sysctl", "no"), waiting, unit("iommu", notes=["n" * 500])))
    report.add_error("gone", "unreachable: no route")
    document = report.document()
    assert document["kind"] == "PassReport"
    assert document["version"] == 1
    assert list(document["hosts"]) == ["b", "gone"]
    assert document["hosts"]["b"] == {
        "state": "failed",
        "planned": False,
        "changed": ["cpu"],
        **{key: [] for key in ("removed", "removing", "released", "releasing")},
        "waits_for": {"RebootRequired": ["cpu"]},
        "failed": {"Refused": ["sysctl"]},
        "failures": ["sysctl: no. Fix this before retrying."],
        "waits": [REBOOT],
        "conditions": [],
        "notes": ["iommu: " + "n" * 500],
        "steps": [],
    }
    assert document["hosts"]["gone"]["state"] == "no result"
    assert document["hosts"]["gone"]["failures"] == ["unreachable: no route"]


def test_the_document_of_a_plan_has_its_steps() -> None:
    report = PassReport()
    report.add("a", plan("PROGRESSING", unit("sysctl", "progressing", steps=[WRITE], changed=True)), planned=True)
    host = report.document()["hosts"]["a"]
    assert host["planned"] is True
    assert host["changed"] == ["sysctl"]
    assert host["steps"] == ["sysctl: write /etc/sysctl.d/90-bcd.conf"]


def test_the_document_of_an_unrelated_run_has_no_hosts() -> None:
    report = PassReport()
    report.add_error("b", "unreachable", is_bcd_task=False)
    assert report.document() == {"kind": "PassReport", "version": 1, "hosts": {}}


@pytest.mark.parametrize(
    "broken",
    [
        {"pending": [{"reason": ["a"], "message": {}}, {}, 5]},
        {"pending": 5, "steps": [{}, None, {"action": 1}]},
        {"reason": {"x": []}},
        {"reason": "StepFailed"},
        {"state": ["converged"], "notes": 7, "conditions": [{}], "unit": {"a": 1}},
    ],
)
def test_a_malformed_result_does_not_affect_other_hosts(broken: dict[str, Any]) -> None:
    report = PassReport()
    for planned in (False, True):
        report.add("broken", {**unit("sysctl", "progressing"), **broken, "agent": {"repairs": [{}, 3]}}, planned)
        report.add_status("lines_of", {**unit("sysctl", "progressing"), **broken, "msg": "x", "section": None}, planned)
    report.add("whole", plan("CONVERGED", unit("cpu")))
    assert [word.strip() for word in cells(next(line for line in report.lines() if line.startswith("whole")))] == [
        "whole", "converged", "-", "-", "-",
    ]  # fmt: skip
    assert report.document()["hosts"]["whole"]["state"] == "converged"


def test_a_long_text_does_not_break_the_table() -> None:
    endless = "word " * 20_000
    host = plan("PROGRESSING", unit("cpu", "progressing", pending=waits(endless, f"cpu: {endless}"), changed=True))
    lines = lines_of(endless=host, short=plan("CONVERGED", unit("cpu")))
    assert max(map(len, lines)) <= 120
    assert len(lines) < 45
    assert any(line.startswith("endless: cpu: word word") for line in lines)
    assert lines[-1].endswith("...")


def row(report, number=1):
    return [cell.strip() for cell in cells(report.lines()[number])]


def test_a_removal_is_named_even_if_a_later_result_lacks_it():
    report = PassReport()
    stepless = unit("mig-layout", removal="done")
    busy = unit("k8s-join", "progressing", removal="waiting", pending=waits("Busy", "a pod stays"))
    report.add("a", plan("PROGRESSING", unit("sysctl", changed=True, removal="done"), stepless, busy))
    report.add("a", unit("sysctl", absent=True, removal=None))
    report.add("a", holds("converged", changed=True, released=["job1"], releasing=["job2"]))
    report.add("a", holds("converged", releasing=["job2"]))
    assert row(report)[2] == "sysctl (removed), devices, mig-layout (removed)"
    assert report.lines()[2:6] == [
        "a: removed: sysctl, mig-layout",
        "a: removal waiting: k8s-join",
        "a: released: job1",
        "a: release waiting: job2",
    ]
    entry = report.document()["hosts"]["a"]
    lists = [entry[key] for key in ("removed", "removing", "released", "releasing")]
    assert lists == [["sysctl", "mig-layout"], ["k8s-join"], ["job1"], ["job2"]]


def test_check_mode_lists_planned_removals_and_releases():
    report = PassReport()
    report.add("a", unit("sysctl", "progressing", changed=True, removal="planned", steps=[WRITE]), planned=True)
    report.add("a", holds("progressing", released=["job1"]), planned=True)
    assert row(report)[2] == "sysctl (would be removed)"
    assert report.lines()[2:4] == ["a: would be removed: sysctl", "a: would be released: job1"]
    entry = report.document()["hosts"]["a"]
    assert entry["planned"] is True
    assert entry["removed"] == ["sysctl"]
    assert entry["released"] == ["job1"]


@pytest.mark.parametrize("how", ["planned", "is_plan"])
def test_a_planned_unit_is_not_changed_in_a_run_that_applies_others(how):
    report = PassReport()
    report.add("a", unit("cpu", changed=True))
    report.add("a", plan("PROGRESSING", unit("sysctl", "progressing", changed=True, steps=[WRITE])), **{how: True})
    assert row(report, 0)[2] == "changed"
    assert row(report)[2] == "cpu"
    assert report.document()["hosts"]["a"]["changed"] == ["cpu"]
    assert report.lines()[2:] == ["a would:", "  1. sysctl: write /etc/sysctl.d/90-bcd.conf"]


@pytest.mark.parametrize(
    ("task_failed", "survivors", "state"), [(True, ["a"], "ignored"), (True, [], "failed"), (False, ["a"], "failed")]
)
def test_a_failed_unit_fails_its_host_unless_the_error_was_ignored(task_failed, survivors, state):
    report = PassReport()
    report.add("a", refused("sysctl", "no"), failed=task_failed)
    report.survived(survivors)
    assert row(report) == ["a", state, "-", "-", "Refused: sysctl"]


def test_an_ignored_error_does_not_hide_the_one_that_fails_the_host():
    report = PassReport()
    report.add_error("a", "ignored first")
    report.add_error("a", "then fatal")
    assert report.lines()[2:] == ["a: ignored first", "a: then fatal"]


def test_the_agent_s_removals_and_releases_are_no_repairs():
    entries = [
        {"unit": "sysctl", "action": "remove /etc/sysctl.d/90-bcd.conf", "kind": "removing"},
        {"unit": "sysctl", "action": "removed", "kind": "removed"},
        {"unit": "devices", "action": "released job1", "kind": "released"},
    ]
    lines = lines_of(a=plan("CONVERGED", unit("cpu"), agent={"repairs": entries}))
    assert lines[2:] == ["a: note: bcd agent removed sysctl", "a: note: bcd agent released job1"]


LAYOUT_WAITS = "The layout off is waiting for GPU 0. The host keeps 7g.80gb until they are free."


@pytest.mark.parametrize(
    ("holds", "others", "planned", "ending"),
    [
        (["a1"], False, False, "mig-layout: This run released a1, so the next run changes the layout."),
        (["a1", "a10"], False, False, "are free. This run has since released a1."),
        (["a1"], True, False, "are free. This run has since released a1."),
        (["a10"], False, False, "until they are free."),
        (["a1"], False, True, "until they are free."),
    ],
)
def test_a_layout_no_longer_waits_for_a_hold_that_the_run_released(holds, others, planned, ending):
    blocked_by = {"holds": holds, "others": others}
    report = PassReport()
    layout = unit("mig-layout", "progressing", pending=waits("Busy", LAYOUT_WAITS))
    report.add("busy", {**layout, "blocked_by": blocked_by}, planned)
    report.add("busy", {**unit("devices"), "section": {"state": "CONVERGED"}, "released": ["a1"]}, planned)
    hosts = report.document()["hosts"]
    assert hosts["busy"]["waits"][0].endswith(ending)
