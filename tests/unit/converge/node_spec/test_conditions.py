# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Changes of conditions as events, through whole passes over in-memory hosts."""

from __future__ import annotations

import copy
import errno
import json
from contextlib import suppress
from itertools import count

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.node_spec import journal
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.node_spec.conditions import RECORD
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import (
    SectionOptions,
    SingleUnitRequest,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.outcome import Condition, Pending
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.plan import Plan
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.agent.service import reapply
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.events import EVENTS
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.plugin_status import STATUS, STATUS_FILE
from ansible_collections.bettercompute.bcd.plugins.module_utils.installation import CONFIG
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.holds import holds_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.section import (
    run_section,
    section_result,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.single_unit import unit_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.status import status_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.pods import OWN_PLUGIN
from ansible_collections.bettercompute.bcd.plugins.module_utils.units import registry
from tests.unit.entry.helper import helped
from tests.unit.fakes import sick_host
from tests.unit.fakes.boot_machines import reboot
from tests.unit.fakes.fake_host import Killed
from tests.unit.fakes.hold_host import KUBERNETES, assign, hold_host, uuids
from tests.unit.fakes.params import HOLDS_OPTIONS, SECTION_OPTIONS
from tests.unit.fakes.whole_host import UNITS, WholeHost

ON = "[events]\nconditions = true\n"
CPU = {"cpu": {"isolate": "1"}}
FABRIC = {name: UNITS[name] for name in ("nvidia-driver", "fabric-manager")}
UNFIT, FIT = (("GpuUnhealthy", status, "CannotCompute") for status in ("true", "false"))
DOWN, UP = (("FabricManagerDown", status, "NotRunning") for status in ("true", "false"))
REBOOT, REBOOTED = (("RebootRequired", status, "cpu") for status in ("true", "false"))


@pytest.fixture
def host(monkeypatch):
    fake = helped.stand_in(monkeypatch, WholeHost())
    fake.put(CONFIG, ON)
    return fake


@pytest.fixture
def gpus(monkeypatch):
    fake = helped.stand_in(monkeypatch, hold_host())
    fake.put(CONFIG, ON)
    fake.put(sick_host.KMSG, "")
    return fake


def converge(units, check=False, plans=False, **options):
    return section_result({**SECTION_OPTIONS, "units": units, **options}, check, plans)


def hold(*assignments, **options):
    return holds_result({**HOLDS_OPTIONS, "assignments": list(assignments), "acknowledge": [], **options}, False)


def waiting(acknowledge=()):
    return holds_result({**HOLDS_OPTIONS, "acknowledge": list(acknowledge)}, False)["events"]


def changes(events):
    found = [json.loads(it["body"])["condition"] for it in events if it["type"] == "node.condition.changed"]
    return [(it["type"], it["status"], it["reason"]) for it in found]


def delivered():
    """Take and acknowledge the events, as the role does."""
    events = waiting()
    assert waiting(event["id"] for event in events) == []
    return changes(events)


def stop_fabric_manager(host):
    host.ask(("systemctl", "stop", "nvidia-fabricmanager.service"))


def publish(host, *conditions):
    host.put(STATUS, STATUS_FILE.render(Condition(kind, "true", reason, text) for kind, reason, text in conditions))


EXPOSED = ("ForeignGpuExposure", "PermissiveToolkit", "Exposed.")


@pytest.mark.parametrize("config", ["", "[events]\nconditions = false", '[events]\nconditions = "true"'])
def test_nothing_is_journaled_unless_root_asks(host, config):
    host.put(CONFIG, config)
    result = converge(CPU)
    assert result["reboot_required"] is True
    assert waiting() == []
    assert host.text(RECORD) is None
    assert ("without quotes" in str(result.get("warnings"))) == ('"' in config)


def test_a_condition_is_reported_once_when_it_appears_changes_and_ends(host):
    (condition,) = converge(CPU, node_id="node_7")["section"]["conditions"]
    host.calls.clear()
    converge(CPU, node_id="node_7")
    (event,) = waiting()
    assert host.calls == []
    assert waiting() == [event]
    assert json.loads(event["body"]) == {
        "type": "node.condition.changed",
        "node_id": "node_7",
        "hostname": "gpu-1",
        "boot_id": "first-boot",
        "time": host.unix,
        "sequence": 1,
        "condition": condition,
    }
    assert delivered() == [REBOOT]
    assert host.names(EVENTS) == ()
    groups = {path: host.files.pop(path) for path in list(host.files) if path.startswith("/sys/") and "iommu" in path}
    converge({**CPU, "iommu": {}})
    assert delivered() == [("RebootRequired", "true", "cpu,iommu")]
    host.files.update(groups)
    converge({**CPU, "iommu": {}})
    assert delivered() == [REBOOT]
    reboot(host)
    assert converge(CPU)["section"]["conditions"] == []
    assert delivered() == [REBOOTED]


def test_a_reboot_for_a_removal_stays_due_until_it_happens(host):
    converge({"cpu": UNITS["cpu"]})
    waits = Plan(pending=(Pending("RebootRequired", "reboot the node"),))
    unit = registry.unit("cpu")._replace(absent=lambda *_: waits)
    assert run_section(SectionOptions(units={"cpu": "absent"}), False, catalog=lambda _name: unit)["removed"] == ["cpu"]
    converge({})
    assert delivered() == [REBOOT]
    reboot(host)
    converge({})
    assert delivered() == [REBOOTED]


def test_only_a_whole_pass_that_could_probe_ends_a_condition(host):
    converge(CPU)
    delivered()
    reboot(host)
    host.calls.clear()
    converge(CPU, check=True)
    converge(CPU, plans=True)
    status_result()
    assert host.calls == []
    converge({**CPU, "sysctl": UNITS["sysctl"]}, only=["sysctl"])
    converge(CPU, only=["cpu"])
    unit_result("cpu", registry.unit, SingleUnitRequest(CPU["cpu"]), False)
    converge(None)
    converge({"cpu": {"isolate": "no list"}})
    host.unreadable.add("/proc/cmdline")
    assert "msg" in converge(CPU)
    assert delivered() == []
    host.unreadable.clear()
    converge(CPU)
    assert delivered() == [REBOOTED]


def test_a_partial_pass_reports_only_the_units_that_it_reconciled(host):
    converge({**CPU, "sysctl": UNITS["sysctl"]}, only=["sysctl"])
    assert delivered() == []
    unit_result("cpu", registry.unit, SingleUnitRequest(CPU["cpu"]), False)
    assert delivered() == [REBOOT]


@pytest.mark.slow
def test_the_agent_journals_what_happens_between_two_runs(host):
    converge(FABRIC)
    assert delivered() == []
    stop_fabric_manager(host)
    systemctl = host.programs["systemctl"]
    host.programs["systemctl"] = lambda it, argv: (
        Answer(1, "", "Job failed") if {"start", "restart"} & {*argv} else systemctl(it, argv)
    )
    for _pass in range(2):
        reapply(host, StateFiles(host), print)
    host.programs["systemctl"] = systemctl
    reapply(host, StateFiles(host), print)
    assert delivered() == [DOWN, UNFIT, UP, FIT]


@pytest.mark.slow
def test_a_health_check_that_may_cordon_reports_the_services(host):
    converge(FABRIC)
    host.put(CONFIG, f"{ON}[health]\ncordon = true\n")
    host.put(sick_host.KMSG, "")
    stop_fabric_manager(host)
    sick_host.check()
    assert delivered() == [UNFIT, DOWN]
    converge(FABRIC)
    assert sorted(delivered()) == [UP, FIT]


@pytest.mark.parametrize("config", ["", "[host]\nunits = false\n"])
def test_the_health_condition_lasts_while_the_gpus_cannot_be_read(gpus, config):
    gpus.put(CONFIG, ON + config)
    sick_host.xid(gpus, 0, 48)
    sick_host.check(check_mode=True)
    assert delivered() == []
    sick_host.check()
    sick_host.xid(gpus, 0, 48)  # only the message changes
    sick_host.check()
    sick_host.xid(gpus, 1, 79)
    reapply(gpus, StateFiles(gpus), print)
    assert delivered() == [("GpuUnhealthy", "true", "ResetRequired"), ("GpuUnhealthy", "true", "RebootRequired")]
    sick_host.reboot(gpus)
    smi, gpus.programs["nvidia-smi"] = gpus.programs["nvidia-smi"], lambda *_: Answer(255, "", "Unknown Error")
    assert sick_host.check()["unreadable"]
    assert delivered() == []
    gpus.programs["nvidia-smi"] = smi
    sick_host.check()
    assert delivered() == [("GpuUnhealthy", "false", "RebootRequired")]


def test_a_condition_of_the_devices_outlasts_a_restart_of_the_plugin(gpus):
    pods = assign("pods", uuids(gpus)[0], binding=KUBERNETES)
    gpus.put(OWN_PLUGIN, "")
    publish(gpus, (*EXPOSED[:2], "é" * 2000))
    bound, changed = hold(pods)["events"]
    assert bound["type"] == "AllocationBound"
    assert json.loads(changed["body"])["condition"]["message"] == "é" * 512
    delivered()
    del gpus.files[STATUS]
    hold(pods)
    converge({})
    assert delivered() == [("KubernetesDevicesUnavailable", "true", "NotRunning")]
    publish(gpus)
    assert changes(hold(pods)["events"]) == [
        ("ForeignGpuExposure", "false", "PermissiveToolkit"),
        ("KubernetesDevicesUnavailable", "false", "NotRunning"),
    ]


def test_the_helper_journals_and_returns_them(host):
    helped.ask(helped.SECTION, units=CPU)
    events = helped.ask(helped.DEVICES, acknowledge=[])["events"]
    assert changes(events) == [REBOOT]
    assert [name for name in host.names(EVENTS) if name.endswith(".json")] == []  # all that a release reads
    assert helped.ask(helped.DEVICES, acknowledge=[events[0]["id"]])["events"] == []


@pytest.mark.parametrize("is_delivered_between", [False, True])
def test_a_killed_pass_loses_and_doubles_no_event(gpus, is_delivered_between):
    pods = assign("pods", uuids(gpus)[0], binding=KUBERNETES)
    hold(pods)
    delivered()
    publish(gpus, EXPOSED, ("KubernetesDevicesUnavailable", "DeviceInUse", "In use."))
    before = copy.copy(gpus.files)
    for kill_at in count(1):
        gpus.files, gpus.calls, gpus.kill_at = copy.copy(before), [], kill_at
        with suppress(Killed):
            hold(pods)
            break
        gpus.kill_at, gpus.unix = 0, gpus.unix + 1
        first = delivered() if is_delivered_between else []
        hold(pods)
        assert [it[0] for it in first + delivered()] == ["ForeignGpuExposure", "KubernetesDevicesUnavailable"]
    assert kill_at == 5  # the record, two events, and the record again


def test_a_flapping_condition_pushes_out_only_its_own_kind(gpus, monkeypatch):
    monkeypatch.setattr(journal, "RETAINED_CONDITION_EVENTS", 3)
    pods = [assign(f"pods_{at}", uuid, binding=KUBERNETES) for at, uuid in enumerate(uuids(gpus))]
    hold(*pods)
    monkeypatch.setattr(journal, "RETAINED_EVENTS", 1)  # even a backlog from before the limit stays
    sick_host.xid(gpus, 0, 48)
    sick_host.check()
    for conditions in [(EXPOSED,), ()] * 4:
        publish(gpus, *conditions)
        result = hold(*pods)
    assert [it["type"] for it in result["events"][:2]] == ["AllocationBound"] * 2
    assert [it[1] for it in changes(result["events"])] == ["true", "true", "false"]
    assert changes(result["events"])[0][0] == "GpuUnhealthy"
    assert result["journal"]["dropped"] == 6
    assert "Dropped the oldest" in result["warnings"][0]


def test_a_page_has_room_for_the_events_of_holds():
    assert journal.RETAINED_CONDITION_EVENTS < journal.PAGE_EVENTS


def test_a_full_disk_postpones_the_event_and_fails_no_pass(host, monkeypatch):
    write = host.write

    def write_no_event(path, text, mode):
        if path.startswith(EVENTS):
            raise OSError(errno.ENOSPC, "No space left on device")
        write(path, text, mode)

    with monkeypatch.context() as patch:
        patch.setattr(host, "write", write_no_event)
        result = converge(CPU)
        assert "msg" not in result
        assert "No space left" in result["warnings"][0]
        reboot(host)
        converge(CPU)
    assert delivered() == [REBOOT, REBOOTED]


def test_a_damaged_record_is_named_and_kept(host):
    host.put(RECORD, "{")
    result = converge(CPU)
    assert "msg" not in result
    assert RECORD in result["warnings"][0]
    assert host.text(RECORD) == "{"
