# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a task, `bcd` and a status say of real passes over in-memory hosts."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import HoldsOptions
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.cli.output import format_report
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.holds import run_holds
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.terminal.changes import describe_changes
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.terminal.waits import describe_for_task
from tests.unit.fakes.hold_host import assign, hold_host, uuids
from tests.unit.fakes.whole_host import UNITS, WholeHost
from tests.unit.lived_in.administrator import Administrator, connect

SERVICES = ("nvidia-fabricmanager.service", "bcd-mps.service")
DOWN = ["FabricManagerDown", "MPSDown"]


def said(result, **options):
    return [*result.get("warnings", ()), *describe_for_task(result, "a", **options)]


def conditions(result):
    return [condition["type"] for condition in result["section"]["conditions"]]


@pytest.fixture
def bare(monkeypatch):
    return Administrator(WholeHost(switched=False, gpus=0), monkeypatch)


def test_a_skipped_driver_is_a_warning_until_its_settings_are_applied(bare):
    units = {"nvidia-driver": {"branch": "550"}, "container-toolkit": {"cdi": False}}
    expected = (
        "a: nvidia-driver: Skipped the driver: this host has no NVIDIA GPU on its PCI bus. "
        "For an image, set target: image."
    )
    assert expected in said(bare.converge(units, check=True))
    first = bare.converge(units)
    assert expected in said(first)
    assert "warning: Skipped the driver" in format_report(first, None, False, False)
    assert said(bare.converge(units)) == []


def test_a_removal_is_a_change_that_says_what_remains(bare):
    bare.converge({"hugepages": {"pages2m": 16}})
    result = bare.converge({}, keep_units=False)
    assert describe_changes(result, "a", planned=False) == ["a changed: hugepages (removed)"]
    assert "pools are unchanged" in said(result)[0]
    assert said(bare.converge({})) == []


def test_a_failure_is_a_warning_only_if_the_task_succeeds(bare):
    units = {"cpu": {"isolate": "x"}}
    [line] = said(bare.converge(units, fail_on="never"))
    assert line.startswith("a: cpu failed: Refused: ")
    assert said(bare.converge(units)) == []


def test_a_task_bcd_and_the_status_say_the_same_once(bare):
    result = bare.converge({"kernel-arguments": {"arguments": ["net.ifnames=0"]}})
    for lines in (said(result), [format_report(result, None, False, False)], bare.module("host_status")["report"]):
        text = " ".join(lines)
        assert text.count("may rename") == 1
        assert text.count("The next boot adds") == 1


def test_holds_report_a_release_and_why_a_step_failed(monkeypatch):
    host = hold_host()
    connect(monkeypatch, host)
    wanted = HoldsOptions(assignments=[assign("job", uuids(host)[0])])
    run_holds(wanted, False)
    assert said(run_holds(wanted, False)) == []
    released = run_holds(HoldsOptions(assignments=[], exclusive=True), False)
    assert describe_changes(released, "a", planned=False) == ["a changed: devices (released: job)"]
    assert said(released) == []

    def fail(_step):
        raise StepFailed("The disk is full.")

    monkeypatch.setattr(host, "apply", fail)
    result = run_holds(wanted._replace(fail_on="never"), False)
    assert format_report(None, result, False, False).count("The disk is full.") == 1
    assert "a: devices failed: StepFailed: The disk is full." in said(result)


def test_a_hold_that_is_not_released_is_advice_beside_its_warning_and_is_printed_once(monkeypatch):
    host = hold_host()
    connect(monkeypatch, host)
    job = assign("job", uuids(host)[0])
    run_holds(HoldsOptions(assignments=[job]), False)
    result = run_holds(HoldsOptions(assignments=[{**job, "allocation_id": "b", "binding": "X"}], exclusive=True), False)
    [advice] = result["advice"]
    assert advice.startswith("Not releasing job")
    assert said(result) == [advice]
    assert format_report(None, result, False, False).count("Not releasing job") == 1


@pytest.mark.slow
def test_a_warning_of_a_unit_is_also_its_advice_and_is_printed_once(monkeypatch):
    admin = Administrator(WholeHost(switched=False), monkeypatch)
    admin.converge({"nvidia-driver": UNITS["nvidia-driver"]})
    result = admin.converge({"gpu-sharing": UNITS["gpu-sharing"]})
    [advice] = result["units"][0]["advice"]
    assert "MPS puts the GPUs in EXCLUSIVE_PROCESS mode" in advice
    assert said(result) == [advice]


@pytest.mark.slow
@pytest.mark.parametrize("also", ["nothing", "lost instances", "unloaded driver"])
def test_a_predicted_repair_ends_no_condition(monkeypatch, also):
    admin = Administrator(WholeHost(), monkeypatch)
    assert "MPSDown" not in " ".join(said(admin.converge(UNITS, check=True)))
    admin.converge(UNITS)
    assert said(admin.converge(UNITS)) == []
    for service in SERVICES:
        admin.host.programs["systemctl"](admin.host, ("systemctl", "stop", service))
    if also == "lost instances":
        for option in ("-dci", "-dgi"):
            admin.host.programs["nvidia-smi"](admin.host, ("nvidia-smi", "mig", "-i", "0", option))
    if also == "unloaded driver":
        admin.host.machine.unload()
    admin.host.sync()

    assert conditions(admin.module("host_status")) == [*DOWN, "GpuUnhealthy"]
    assert conditions(admin.plan(UNITS)) == DOWN
    assert conditions(admin.converge(UNITS)) == []
