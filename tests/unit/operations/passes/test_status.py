# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The status plans the last applied configuration, adds the host's facts and changes nothing."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge import repairs
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.option_records import from_params
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import HoldsOptions, SectionOptions
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import host as machine
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import Host
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.installation import CONFIG, SOCKET, VERSION
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.text import COLUMNS
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes import holds, section, status
from ansible_collections.bettercompute.bcd.plugins.module_utils.trust.accepted_spec import (
    ACCEPTED_STATE_FILE,
    JOIN_RECORD_FILE,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.trust.config import MANAGED_OUTSIDE
from ansible_collections.bettercompute.bcd.plugins.module_utils.units import registry
from tests.gpu.fake import GpuHost
from tests.pki import ControlPlane
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.hold_host import assign, hold_host, part, uuids
from tests.unit.fakes.shelf import Shelf
from tests.unit.report import patches

STATE = "/var/lib/bcd-hostconfig"
KEYS = {
    "changed", "state", "kept", "hostname", "version", "root", "units", "section", "devices", "reboot", "gpus", "holds",
    "numa", "kernel", "driver", "trust", "agent", "unreadable", "report", "unlisted_gpus", "rollout", "patch",
    "gpu_usage",
}  # fmt: skip
UNIT_KEYS = {"unit", "state", "pending", "conditions", "steps", "notes", "absent", "removal"}
REBOOT = "cpu: CPUs 1 are isolated from the next boot: reboot the node"
SECTION = (
    "units", "wire_units", "known", "generation", "signed_spec", "secrets", "node_id", "site", "only", "label",
)  # fmt: skip
HOLDS = (
    "assignments", "generation", "passthrough", "instances", "max_cdi_version", "slot_count", "acknowledge",
    "signing_key", "node_id", "signed_spec",
)  # fmt: skip


@pytest.fixture
def host(monkeypatch: pytest.MonkeyPatch) -> FakeHost:
    """A host whose unit sysctl keeps a file, and whose unit cpu waits for a reboot behind its file."""
    shelf = Shelf()
    shelf.keeper("sysctl")
    shelf.keeper("cpu", reboot=REBOOT)
    monkeypatch.setattr(registry, "SHIPPED", {name: lambda name=name: shelf.units[name] for name in shelf.units})
    bare = FakeHost({"/proc/sys/kernel/hostname": "gpu-1\n", "/proc/sys/kernel/osrelease": "6.12.48\n"})
    monkeypatch.setattr(machine, "open_machine", lambda: bare)
    return bare


def converge(host: Host, **given: Any) -> None:
    params = {
        **dict.fromkeys(SECTION), "max_disruption": "gpu", "fail_on": "failed", "fail_on_secrets": False, **given
    }  # fmt: skip
    ended = section.converge_section(from_params(SectionOptions, params), host, StateFiles(host))
    assert ended.error is None, ended.error


def hold(host: Host, *assignments: Mapping[str, Any]) -> None:
    params = {**dict.fromkeys(HOLDS), "max_disruption": "gpu", "assignments": list(assignments), "generation": 3}
    result = holds.report(holds.converge_holds(from_params(HoldsOptions, params), host, StateFiles(host)))
    assert result["section"]["state"] == "CONVERGED", result


def told(host: FakeHost) -> dict[str, Any]:
    """The status, after which the host is as it was; its report fits a screen and can be printed."""
    files, calls = dict(host.files), len(host.calls)
    result = status.status_result()
    assert host.files == files
    assert len(host.calls) == calls
    assert set(result) - {"writers", "unenforced", "health", "ended_branch"} == KEYS
    assert max(map(len, result["report"])) <= COLUMNS, result["report"]
    assert status.status_text(result) == "\n".join(result["report"]) + "\n"
    json.dumps(result)
    return result


def test_status_of_a_host_without_applied_configuration(host: FakeHost) -> None:
    result = told(host)
    assert result["changed"] is False
    assert result["state"] == "unmanaged"
    assert result["hostname"] == "gpu-1"
    assert result["version"] == VERSION
    assert result["root"] is True
    assert result["units"] == []
    assert result["section"] is None
    assert result["devices"] is None
    assert result["gpus"] == []
    assert result["reboot"] == {"required": False, "reasons": {}}
    assert result["trust"] == {
        "signed": False,
        "demand": "",
        "pins": {"command_roots": 0, "join_key": False},
        "node_id": None,
        "binding": None,
        "generation": None,
        "trust_bundle": None,
        "fault": None,
    }
    assert result["agent"] == {"last": None, "repairs": [], "fault": None}
    assert result["unreadable"] == []


def test_units_report_their_current_state(host: FakeHost) -> None:
    converge(host, units={"sysctl": {"text": "x"}, "cpu": {"text": "y"}}, generation=7)
    result = told(host)
    assert [(unit["unit"], unit["state"]) for unit in result["units"]] == [
        ("sysctl", "converged"),
        ("cpu", "progressing"),
    ]
    assert all(set(unit) == UNIT_KEYS for unit in result["units"])
    assert result["units"][1]["pending"] == [{"reason": "RebootRequired", "message": REBOOT}]
    assert result["state"] == "progressing"
    assert result["section"]["state"] == "PROGRESSING"
    assert result["reboot"] == {"required": True, "reasons": {"cpu": REBOOT}}
    assert "  cpu     progressing" in result["report"]
    assert "      waiting (RebootRequired): CPUs 1 are isolated from the next boot: reboot the node" in result["report"]

    kept = next(path for path, file in host.files.items() if file.text == "x")
    host.put(kept, "by hand")
    drifted = told(host)["units"][0]
    assert drifted["unit"] == "sysctl"
    assert drifted["state"] == "progressing"
    assert [step["done"] for step in drifted["steps"]] == [False]


def test_status_of_an_externally_managed_host(host: FakeHost) -> None:
    converge(host, units={"sysctl": {"text": "x"}})
    host.put(CONFIG, "[host]\nunits = false\n")
    result = told(host)
    assert result["state"] == "unmanaged"
    assert result["kept"] == MANAGED_OUTSIDE
    assert result["units"] == []


@pytest.mark.parametrize("path", [CONFIG, f"{STATE}/applied.json"])
def test_unreadable_state_is_reported(host: FakeHost, path: str) -> None:
    converge(host, units={"sysctl": {"text": "x"}})
    host.put(path, "{")
    result = told(host)
    assert result["state"] in ("failed", "unknown")
    assert path in result["kept"]
    said = "Signed specs are not required." in "\n".join(result["report"])
    assert said == (path != CONFIG), "with such a configuration that is not known"


def test_status_of_a_host_with_a_signed_spec(host: FakeHost) -> None:
    plane = ControlPlane()
    host.put(CONFIG, plane.config(join=True))
    host.put(JOIN_RECORD_FILE, json.dumps(plane.join_response("node-1", 2, [plane.root])))
    empty = told(host)
    assert empty["units"] == []
    assert "requires a signed spec" in empty["kept"]
    spec = plane.desired_state("node-1", 4, {"sysctl": {"text": "x"}})
    converge(host, signed_spec=spec)
    assert host.text(ACCEPTED_STATE_FILE) is not None
    result = told(host)
    assert [(unit["unit"], unit["state"]) for unit in result["units"]] == [("sysctl", "converged")]
    assert result["kept"] == "signed spec of generation 4"
    assert result["trust"] == {
        "signed": True,
        "demand": "command_root_sha256 in root's config.toml requires a signed spec.",
        "pins": {"command_roots": 1, "join_key": True},
        "node_id": "node-1",
        "binding": "join record",
        "generation": 4,
        "trust_bundle": None,
        "fault": None,
    }
    # Joined again as another node: the binding has moved, and generations begin anew.
    host.put(JOIN_RECORD_FILE, json.dumps(plane.join_response("node-2", 2, [plane.root])))
    moved = told(host)
    assert moved["trust"]["node_id"] == "node-2"
    assert moved["trust"]["generation"] is None
    assert moved["state"] == "failed"
    assert moved["units"] == []
    assert "The signed spec is for node node-1, but this host is node-2" in moved["section"]["message"]
    assert "node-2" in "\n".join(moved["report"])


def test_without_a_record_the_first_accepted_spec_names_the_node(host: FakeHost) -> None:
    plane = ControlPlane()
    host.put(CONFIG, plane.config(roots=(), join=True))
    bundle = plane.trust_bundle(5, [plane.root])
    converge(host, signed_spec=plane.desired_state("node-1", 1, {"sysctl": {"text": "x"}}, bundle=bundle))
    trust = told(host)["trust"]
    assert trust["binding"] == "first accepted spec"
    assert trust["node_id"] == "node-1"
    assert trust["trust_bundle"] == 5
    assert trust["demand"] == "Trust bundle 5, which this host accepted, lists root CAs and requires a signed spec."
    # Bundle versions do not carry over to another pinned key.
    host.put(CONFIG, ControlPlane().config(roots=(), join=True))
    moved = told(host)["trust"]
    assert moved["trust_bundle"] is None
    assert moved["demand"] == "join_signing_key_pin in root's config.toml requires a signed spec."


@pytest.mark.parametrize(
    ("states", "worst"),
    [
        (("PROGRESSING", "FAILED"), "failed"),
        (("FAILED", "CONVERGED"), "failed"),
        (("CONVERGED", "PROGRESSING"), "progressing"),
        (("CONVERGED", "CONVERGED"), "converged"),
        ((), "unmanaged"),
    ],
)
def test_the_worse_of_units_and_devices_is_the_state_of_the_host(states: tuple[str, ...], worst: str) -> None:
    assert status._worst_state([{"state": state} for state in states]) == worst


def test_agent_repairs_are_listed(host: FakeHost) -> None:
    done = [repairs.Repair("sysctl", "write /etc/sysctl.d/90-bcd.conf")]
    repairs.record_pass(host, "host", "PROGRESSING", REBOOT, done)
    result = told(host)
    assert result["agent"]["last"]["host"] == {"state": "PROGRESSING", "message": REBOOT}
    assert [repair["action"] for repair in result["agent"]["repairs"]] == ["write /etc/sysctl.d/90-bcd.conf"]
    assert "  repaired: sysctl: write /etc/sysctl.d/90-bcd.conf" in result["report"]


# -- other accounts


def test_a_non_root_account_sees_the_readable_parts(host: FakeHost) -> None:
    converge(host, units={"sysctl": {"text": "x"}})
    host.put(CONFIG, "")
    host.user = 1000
    host.unreadable |= {path for path in host.files if path.startswith((STATE, CONFIG))}
    result = told(host)
    assert result["state"] == "unknown"
    assert result["root"] is False
    assert result["units"] is None
    assert result["trust"] is None
    assert {"units: Only root can read this.", "trust: Only root can read this."} <= set(result["unreadable"])
    assert result["hostname"] == "gpu-1"


def test_the_helper_returns_the_status_of_root(host: FakeHost, monkeypatch: pytest.MonkeyPatch) -> None:
    host.user = 1000
    host.put(SOCKET, "")
    asked: list[str] = []

    def ask(op: str) -> dict[str, Any]:
        asked.append(op)
        return {"changed": False}

    monkeypatch.setattr(status, "call_helper", ask)
    assert status.status_result() == {"changed": False}
    assert asked == ["host.status"]


def test_an_unresponsive_helper_is_reported(host: FakeHost) -> None:
    host.user = 1000
    host.put(SOCKET, "")
    assert any(sentence.startswith("helper: ") for sentence in told(host)["unreadable"])


# -- patches


def test_the_patch_state_is_shown_once_there_is_one(host: FakeHost, monkeypatch: pytest.MonkeyPatch) -> None:
    assert "patch" not in told(host)["report"]
    monkeypatch.setattr(host, "time", lambda: patches.at("2026-12-01"))
    host.put(*patches.finished("2026-09"))
    host.put(*patches.watch(code="WindowClosed", message="The window is closed."))
    report = told(host)["report"]
    assert report[0] == "gpu-1: unmanaged, patch overdue"
    assert report[report.index("patch") + 1 :][:5] == [
        "  last request: 2026-09, finished 2026-09-24",
        "  overdue since: 2026-11-08",
        "  pending request: 2026-11",
        "  waiting: WindowClosed: The window is closed.",
        "  kernel: 6.12.48",
    ]


@pytest.mark.parametrize("file", [patches.finished("2026-11"), patches.watch()], ids=["record", "watch"])
def test_a_patch_state_that_the_account_may_not_read_is_unknown(host: FakeHost, file: patches.File) -> None:
    host.put(*file)
    host.user = 1000
    host.unreadable.add(file[0])
    result = told(host)
    assert result["patch"] is None
    assert "patch: Only root can read this." in result["unreadable"]


# -- GPUs


@pytest.fixture
def gpus(monkeypatch: pytest.MonkeyPatch) -> GpuHost:
    """An H100 in two MIG devices, one of them held; an L40S of which two slots are; and one that nobody has."""
    host = hold_host("H100-80GB", "L40S", "L40S")
    host.put("/proc/sys/kernel/hostname", "gpu-1\n")
    first, _second = part(host, 0, "3g.40gb", "1g.10gb")
    shared = uuids(host)[1]
    hold(host, assign("a1", first), assign("b1", f"{shared}/s3"), assign("b2", f"{shared}/s11"))
    host.machine.occupy(1, 4242, "python3")
    host.sync()
    monkeypatch.setattr(machine, "open_machine", lambda: host)
    return host


def test_gpus_are_listed_with_their_devices_and_holders(gpus: GpuHost) -> None:
    result = told(gpus)
    divided, shared, free = result["gpus"]
    assert [(one["gi"], one["profile"], one["allocation_id"]) for one in divided["mig_devices"]] == [
        (gi.id, profile, allocation)
        for gi, profile, allocation in zip(gpus.machine.cards[0].instances, ("3g.40gb", "1g.10gb"), ("a1", None))
    ]
    assert divided["mig_mode"] == "enabled"
    assert divided["layout"] == "3g.40gb,1g.10gb"
    assert divided["slots"] == []
    assert shared["slots"] == [{"slot": 3, "allocation_id": "b1"}, {"slot": 11, "allocation_id": "b2"}]
    assert shared["allocations"] == ["b1", "b2"]
    assert free["allocations"] == []
    assert free["slots"] == []
    assert [(one["allocation_id"], one["releasing"]) for one in result["holds"]] == [
        ("a1", False),
        ("b1", False),
        ("b2", False),
    ]
    assert shared["processes"] == [{"pid": 4242, "name": "python3"}]
    report = result["report"]
    first, second = (f"gi{one['gi']}/ci{one['ci']}" for one in divided["mig_devices"])
    assert report[report.index("GPUs") + 1 :] == [
        "  GPU        model    health   owner                   account  memory   since (UTC)",
        f"  0/{first}  3g.40gb  unknown  hold a1 (idle)          -        -        2027-01-15 08:00",
        f"  0/{second}  1g.10gb  unknown  free                    -        -        -",
        "  1          L40S     unknown  process 4242 (python3)  -        512 MiB  -",
        "  1/s3       slot     unknown  hold b1 (idle)          -        -        2027-01-15 08:00",
        "  1/s11      slot     unknown  hold b2 (idle)          -        -        2027-01-15 08:00",
        "  2          L40S     unknown  free                    -        -        -",
    ]
    assert "holds" not in report


@pytest.mark.parametrize(("generation", "shown"), [(0, ""), (7, " of generation 7")])
def test_a_hold_that_the_table_lacks_is_listed_with_any_generation(gpus: GpuHost, generation: int, shown: str) -> None:
    entry = {"devices": [{"id": "GPU-gone"}], "generation": generation, "since": 1, "asked": gpus.time()}
    gpus.put(f"{STATE}/releasing.json", json.dumps({"version": 1, "releases": {"k1": entry}}))
    assert f"  k1  BINDING_KUBERNETES{shown}, releasing" in told(gpus)["report"]


def test_a_drifted_hold_and_a_pending_release_are_reported(gpus: GpuHost) -> None:
    entry = {"devices": [{"id": uuids(gpus)[2]}], "generation": 2, "since": 1, "asked": gpus.time()}
    gpus.put(f"{STATE}/releasing.json", json.dumps({"version": 1, "releases": {"k1": entry}}))
    result = told(gpus)
    assert [one["allocation_id"] for one in result["holds"] if one["releasing"]] == ["k1"]
    assert result["gpus"][2]["allocations"] == ["k1"]


def test_control_characters_in_names_are_removed(host: FakeHost) -> None:
    host.put("/proc/sys/kernel/hostname", "gpu\x1b[2J\n")
    assert told(host)["report"][0].startswith("gpu\\x1b[2J: ")
