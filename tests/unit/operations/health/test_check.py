# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The life of a finding, and the places where it appears."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.agent.service import reapply
from ansible_collections.bettercompute.bcd.plugins.module_utils.formats.config_file import parse_config, render_config
from ansible_collections.bettercompute.bcd.plugins.module_utils.health.assessment import Health
from ansible_collections.bettercompute.bcd.plugins.module_utils.health.record import LOG, RECORD, Finding, Record
from ansible_collections.bettercompute.bcd.plugins.module_utils.health.verdicts import DEFAULTS
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.run import doctor_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.health.check import failure_message
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.holds import holds_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.section import section_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.status import status_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.signed import host_config
from ansible_collections.bettercompute.bcd.plugins.module_utils.trust.config import text_warnings
from tests.gpu import nodes
from tests.gpu.model import Fault
from tests.tools.paths import TOP
from tests.unit.entry.helper import helped
from tests.unit.fakes.hold_host import hold_host, uuids
from tests.unit.fakes.params import HOLDS_OPTIONS, SECTION_OPTIONS
from tests.unit.fakes.sick_host import KMSG, check, configure, log, reboot, reset, verdicts, xid


@pytest.fixture
def host(monkeypatch):
    machine = helped.stand_in(monkeypatch, hold_host())
    machine.put(KMSG, "")
    return machine


def hold(*gpus):
    assignments = [
        {"allocation_id": f"job_{gpu[-1]}", "binding": "BINDING_HOLD", "devices": [{"id": gpu}]} for gpu in gpus
    ]
    return holds_result({**HOLDS_OPTIONS, "assignments": assignments, "exclusive": True}, False)


def section():
    return section_result({**SECTION_OPTIONS, "units": {}}, False)


def test_a_line_is_reported_once_and_its_finding_stays(host):
    assert check()["report"] == ["healthy"]
    xid(host, 1, 48)
    xid(host, 1, 48)
    assert len(check(check_mode=True)["events"]) == 2
    first = check()
    calls = len(host.calls)
    second = check()
    assert len(first["events"]) == 2
    assert second["events"] == []
    assert host.calls[calls:] == []
    assert [(it["uuid"], it["verdict"], it["count"]) for it in second["findings"]] == [(uuids(host)[1], "reset", 2)]
    assert first["changed"] is False
    assert first["healthy"] is False
    assert first["conditions"][0]["reason"] == "ResetRequired"
    assert failure_message(first, "reset")
    assert failure_message(first, "reboot") == ""
    host.put(KMSG, "")  # the ring buffer has wrapped
    assert verdicts(check()) == {"xid-48": "reset"}


def test_each_verdict_ends_with_its_action(host):
    configure(host, '[health.verdicts]\nxid-64 = "replace"\n')
    for number in (48, 79, 64):
        xid(host, 0, number)
    xid(host, 1, 95)
    reset("0")
    assert verdicts(check()) == {"xid-64": "replace", "xid-79": "reboot", "xid-95": "reset"}
    reboot(host)
    assert verdicts(check()) == {"xid-64": "replace"}
    host.machine.cards[0].uuid = "GPU-0000000f-0000-4000-8000-00000000000f"
    assert check()["healthy"]


def test_the_end_of_the_last_boot_is_read_from_the_journal_once(host):
    xid(host, 0, 13)
    check()
    lines = [("1000", 13), ("2000", 79)]
    entries = [{"MESSAGE": f"NVRM: Xid (PCI:0000:17:00): {n}, x", "_SOURCE_MONOTONIC_TIMESTAMP": at} for at, n in lines]
    host.programs["journalctl"] = lambda _host, _argv: Answer(0, "\n".join(map(json.dumps, entries)))
    reboot(host)
    after = check()
    assert [event["code"] for event in after["events"]] == ["xid-79"]
    assert after["findings"] == []
    assert check()["events"] == []


def test_a_cleared_finding_returns_only_with_new_evidence(host):
    card = host.machine.cards[0]
    card.health["volatile"] = 1
    xid(host, 0, 48)
    xid(host, 1, 79)
    assert check(card.uuid, check_mode=True)["cleared"] == 2
    cleared = check(card.uuid)
    assert cleared["changed"] is True
    assert verdicts(cleared) == {"xid-79": "reboot"}
    assert check(card.pci)["changed"] is False
    assert check("all")["healthy"] is True
    assert check()["healthy"] is True
    card.health["volatile"] = 2
    xid(host, 0, 48)
    assert verdicts(check()) == {"ecc-uncorrectable": "reset", "xid-48": "reset"}


@pytest.mark.parametrize("entry", ["9", "everything", "GPU-0000000f-0000-4000-8000-00000000000f"])
def test_an_invalid_clear_clears_nothing(host, entry):
    xid(host, 0, 48)
    refused = check("all", entry)
    assert refused["reason"] == "Refused"
    assert entry in refused["msg"]
    assert check()["healthy"] is False


@pytest.mark.parametrize("death", ["fields", "handle"])
def test_a_lost_gpu_does_not_hide_the_others(host, death):
    check()
    host.machine.cards[0].dead = death
    host.machine.cards[1].health["remap_failed"] = 1
    assert verdicts(check()) == {"row-remap-failed": "replace", "gpu-lost": "reboot"}
    host.machine.cards[0].dead = ""
    assert verdicts(check()) == {"row-remap-failed": "replace"}


def test_a_gpu_that_left_the_bus_is_lost_until_it_is_cleared(host):
    check()
    gone = host.machine.cards.pop()
    reboot(host)
    assert [(it["code"], it["uuid"]) for it in check()["findings"]] == [("gpu-lost", gone.uuid)]
    assert check(gone.uuid)["healthy"] is True
    assert check()["healthy"] is True


def put_on_bus(host, address, driver="", model=None):
    folder, like = (f"/sys/bus/pci/devices/{it}" for it in (address, nodes.address(host.machine.cards[0])))
    for name in ("vendor", "class", "device"):
        host.put(f"{folder}/{name}", model if model and name == "device" else host.read(f"{like}/{name}"))
    if driver:
        host.links[f"{folder}/driver"] = f"../../../bus/pci/drivers/{driver}"
    return folder


def test_a_gpu_that_the_driver_failed_to_probe_is_lost(host):
    put_on_bus(host, "0000:e1:00.0", model="0x128b\n")  # a display card that this driver does not support
    put_on_bus(host, "0000:e2:00.0", "vfio-pci")
    host.put(f"{put_on_bus(host, '0000:e3:00.0')}/driver_override", "vfio-pci\n")
    assert check()["healthy"]
    put_on_bus(host, "0000:e4:00.0")
    assert [(it["code"], it["pci"]) for it in check()["findings"]] == [("gpu-lost", "00000000:E4:00.0")]


def test_a_gpu_that_the_driver_has_and_cannot_initialize_is_lost(host):
    host.put("/proc/driver/nvidia/gpus/0000:e4:00.0/information", "Model: \t\t Unknown\nGPU UUID: \t GPU-????????\n")
    assert [(it["code"], it["pci"]) for it in check()["findings"]] == [("gpu-lost", "00000000:E4:00.0")]


def test_a_gpu_on_vfio_pci_does_not_make_up_for_a_lost_one(host):
    put_on_bus(host, "0000:e2:00.0", "vfio-pci")
    check()
    gone = host.machine.cards.pop()
    reboot(host)
    assert [(it["code"], it["uuid"]) for it in check()["findings"]] == [("gpu-lost", gone.uuid)]


def test_the_expected_number_of_gpus_lasts_until_root_lowers_it(host):
    assert check(expected_gpus=2)["healthy"]
    assert check(expected_gpus=-1)["reason"] == "Refused"
    raised = helped.ask({"op": "host.health", "check": False, "expected_gpus": 3})
    assert "This host (gpu-count): It has 2 of the 3 expected GPUs." in raised["report"][1]
    assert "root" in helped.ask({"op": "host.health", "check": False, "expected_gpus": 2})["msg"]
    reboot(host)
    assert verdicts(section()["health"]) == verdicts(status_result()["health"]) == {"gpu-count": "reboot"}
    assert len(hold(*uuids(host))["failures"]) == 0
    assert check(expected_gpus=0)["healthy"] is True
    assert check()["healthy"] is True


def test_the_latest_recovery_action_counts(host):
    xid(host, 0, 154, "GPU recovery action changed from 0x0 (None) to 0x2 (Node Reboot Required)")
    assert verdicts(check()) == verdicts(check()) == {"xid-154": "reboot"}
    xid(host, 0, 154, "GPU recovery action changed from 0x2 (Node Reboot Required) to 0x0 (None)")
    assert check()["healthy"]


def test_a_hung_query_loses_every_gpu(host):
    host.machine.faults.append(Fault("--query-gpu", do="hang"))
    assert [finding["code"] for finding in check()["findings"]] == ["gpu-lost"] * 2


def test_a_gpu_that_cannot_be_read_keeps_its_findings_and_gets_no_new_ones(host):
    host.machine.cards[0].health["remap_pending"] = 1
    check()
    host.machine.library = "580.95.05"
    result = check()
    assert verdicts(result) == {"row-remap-pending": "reset"}
    assert "does not match" in result["unreadable"][0]


def test_only_the_agent_and_the_status_check_a_host_that_never_used_health(host):
    xid(host, 0, 48)
    host.asked.clear()
    assert "health" not in section()
    assert [argv for argv in host.asked if "-x" in argv or "_TRANSPORT=kernel" in argv] == []
    assert verdicts(status_result()["health"]) == {"xid-48": "reset"}
    lines = []
    reapply(host, StateFiles(host), lines.append)
    assert any("sick (reset)" in line for line in lines)
    assert verdicts(section()["health"]) == {"xid-48": "reset"}

    reset("0")

    assert "health" not in section()


@pytest.mark.slow
@pytest.mark.needs_ansible
def test_a_finding_appears_everywhere_before_any_check_has_saved_it(host):
    from ansible_collections.bettercompute.bcd.plugins.plugin_utils.report.document import fleet_document
    from ansible_collections.bettercompute.bcd.plugins.plugin_utils.report.page import render_page
    from tests.output_schemas import FLEET_REPORT

    section()
    check()
    xid(host, 0, 79, "<b>GPU has fallen off the bus.")
    saved = host.text(RECORD)
    status = status_result()
    [doctor] = (finding for finding in doctor_result()["findings"] if finding["check"] == "gpu-health")
    assert doctor["level"] == "failure"
    assert "reboot the node" in doctor["message"]
    assert "sick GPUs" in status["report"][0]
    assert "  sick (reboot)" in status["report"]
    assert host.text(RECORD) == saved
    assert [warning.partition(":")[0] for warning in section()["warnings"]] == ["GpuUnhealthy"]
    for source, result in (("status", status), ("plan", section())):
        document = fleet_document({"gpu-1": result}, source=source)
        FLEET_REPORT.validate(document)
        entry = document["hosts"]["gpu-1"]
        assert [condition["type"] for condition in entry["conditions"]] == ["GpuUnhealthy"]
        assert [finding["code"] for finding in entry["health"]] == ["xid-79"]
    page = render_page(document)
    assert "Sick GPUs" in page
    assert "&lt;b&gt;GPU has fallen" in page


def test_the_agent_checks_a_host_that_has_only_the_configuration(host):
    configure(host, "[health]\nmonitor = true\n")
    xid(host, 0, 48)
    lines = []
    assert reapply(host, StateFiles(host), lines.append) == 0
    assert "gpu-health: sick (reset)" in lines
    assert "xid-48" in host.text(RECORD)


def test_the_helper_checks(host):
    xid(host, 0, 48)
    assert verdicts(helped.ask({"op": "host.health", "check": False})) == {"xid-48": "reset"}
    host.user = 1000
    assert "become" in check("all")["msg"]


def test_a_sick_gpu_keeps_its_hold_and_gets_no_new_one(host):
    first, second = uuids(host)
    check()
    hold(first)
    xid(host, 0, 48)
    xid(host, 1, 48)
    result = hold(first, second)
    assert result["kept"] == ["job_0"]
    assert [it["reason"] for it in result["failures"]] == ["device-unhealthy"]
    assert hold()["released"] == ["job_0"]


@pytest.mark.parametrize(
    "config", ["[health]\nallow_holds = true", "[health]\nmonitor = false", '[health.verdicts]\nxid-48 = "ignore"']
)
def test_root_can_allow_the_hold(host, config):
    xid(host, 0, 48)
    check()
    configure(host, config)
    assert hold(uuids(host)[0])["bound"] == ["job_0"]


def test_a_fatal_switch_error_keeps_holds_off_every_gpu(host):
    log(host, "nvidia-nvswitch0: SXid (PCI:0000:c3:00.0): 20034, Fatal, Link 12 LTSSM Fault Up")
    check()
    assert len(hold(*uuids(host))["failures"]) == 2


@pytest.mark.parametrize("path", [RECORD, "/etc/bcd/config.toml"])
def test_a_damaged_file_stops_new_holds_but_no_release_or_pass(host, path):
    first, second = uuids(host)
    check()
    hold(first)
    host.put(path, '[health]\ncordon = "maybe"\n')
    result = hold(second)
    assert result["released"] == ["job_0"]
    assert result["bound"] == []
    assert path in result["section"]["message"]
    passed = section()
    assert passed["section"]["state"] == "CONVERGED"
    assert passed["health"]["healthy"] is None
    assert path in check()["msg"]
    assert host.text(path) == '[health]\ncordon = "maybe"\n'


def updated_config(text, health):
    observed = host_config.State(parse_config(text))
    plan = host_config.plan(host_config.check({"health": health}), observed, None)
    return next(step.text for step in plan.steps if step.kind == "write")


def test_host_config_replaces_and_removes_the_settings():
    text = updated_config("[health]\nallow_holds = true", {"cordon": True, "verdicts": {"xid-31": "reset"}})
    assert parse_config(text) == {"": {}, "health": {"cordon": True}, "health.verdicts": {"xid-31": "reset"}}
    assert text_warnings(text) == []
    assert updated_config(text, {}) == render_config({})


@pytest.mark.parametrize(
    ("health", "problem"),
    [
        ({"verdicts": {"link-widht": "reset"}}, "such as link-width"),
        ({"verdicts": {"xid-48x": "reset"}}, "such as xid-48"),
        ({"verdicts": {"xid-48": "drain"}}, "invalid verdict 'drain'"),
        ({"cordon": True, "monitor": False}, "cordon needs monitoring"),
    ],
)
def test_host_config_refuses_invalid_settings(health, problem):
    with pytest.raises(host_config.Refused, match=problem):
        updated_config("", health)


def test_the_manual_has_the_verdict_table():
    page = (TOP / "docs/reference/health.md").read_text()
    rows = [line.split("|")[1:3] for line in page.splitlines() if line[:3] == "| `"]
    listed = {code.strip("` "): verdict.strip() for codes, verdict in rows for code in codes.split(",")}
    assert DEFAULTS.items() <= listed.items()


def test_a_shortened_condition_asks_for_no_reboot():
    findings = tuple(
        Finding("xid-95", f"0000:{bus}:00.0", "", "x" * 300, LOG, "boot", "reset") for bus in range(10, 18)
    )
    [condition] = Health(Record("boot", findings=findings)).conditions
    assert len(condition.message) <= 1024
    assert "reboot the node" not in condition.message


def doctor_failures():
    return [it["message"] for it in doctor_result()["findings"] if it["level"] == "failure" and "gpu" in it["check"]]


def test_doctor_and_a_new_hold_see_an_xid_before_the_first_check(host):
    sick, well = uuids(host)
    xid(host, 0, 48)
    [failure] = doctor_failures()
    assert "xid-48" in failure
    assert "gpu_reset" in failure
    result = hold(sick, well)
    assert [it["reason"] for it in result["failures"]] == ["device-unhealthy"]
    assert result["bound"] == ["job_1"]
    hold()
    reset("0")
    assert doctor_failures() == []
    assert hold(sick)["bound"] == ["job_0"]


def test_an_application_fault_stops_no_hold_before_the_first_check(host):
    xid(host, 0, 31)
    assert doctor_failures() == []
    assert hold(uuids(host)[0])["bound"] == ["job_0"]
