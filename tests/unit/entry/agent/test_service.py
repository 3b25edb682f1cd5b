# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The agent repairs drift from the last accepted configuration and records it for the next Ansible run."""

from __future__ import annotations

import json
import os
import signal
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as some

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge import repairs, session
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.option_records import from_params
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import (
    HoldsOptions,
    SectionOptions,
    SingleUnitRequest,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import host as machine
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import state_format
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import Host
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.lock import LockHeld
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.outcome import Outcome
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.plan import PlanBuilder
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.agent import service as agent
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import BcdError, NotReady, Refused, StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.installation import CONFIG
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes import holds, section
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.single_unit import unit_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.trust.accepted_spec import (
    ACCEPTED_STATE_FILE,
    JOIN_RECORD_FILE,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.trust.config import MANAGED_OUTSIDE
from ansible_collections.bettercompute.bcd.plugins.module_utils.units import registry
from tests.kubelet.pods import Container, Pod
from tests.pki import ControlPlane
from tests.unit.fakes.fake_host import FakeHost, Killed
from tests.unit.fakes.hold_host import KUBERNETES, add_kubelet, assign, hold_host, uuids
from tests.unit.fakes.shelf import Shelf

STATE = "/var/lib/bcd-hostconfig"
ASKED, APPLIED, AGENT = f"{STATE}/asked.json", f"{STATE}/applied.json", f"{STATE}/agent.json"
X, Y = {"text": "x"}, {"text": "y"}
DAY = 86_400  # seconds
OPTIONS = ("units", "wire_units", "known", "generation", "signed_spec", "secrets", "node_id", "site", "only", "label")
HOLDS = (
    "assignments", "generation", "passthrough", "instances", "max_cdi_version", "slot_count", "acknowledge",
    "signing_key", "node_id", "signed_spec",
)  # fmt: skip


@pytest.fixture
def shelf(monkeypatch: pytest.MonkeyPatch) -> Shelf:
    """sysctl keeps a file, cpu waits for a reboot behind it, iommu for a file that never comes, the GPUs' unit is
    disruptive."""
    shelf = Shelf()
    shelf.keeper("sysctl")
    shelf.keeper("kernel-modules")
    shelf.keeper("cpu", reboot="cpu: CPUs 1 are isolated from the next boot: reboot the node")
    shelf.keeper("iommu", needs="/sys/never")
    shelf.keeper("gpu-settings", disruption="gpu")
    monkeypatch.setattr(registry, "SHIPPED", {name: lambda name=name: shelf.units[name] for name in shelf.units})
    return shelf


def converge(host: Host, **given: Any) -> dict[str, Any]:
    """A run of host_section by Ansible."""
    params = {
        **dict.fromkeys(OPTIONS),
        "max_disruption": "gpu",
        "fail_on": "failed",
        "fail_on_secrets": False,
        **given,
    }
    ended = section.with_repairs(
        section.converge_section(from_params(SectionOptions, params), host, StateFiles(host)),
        from_params(SectionOptions, params),
        host,
    )
    return section.report(ended, params["fail_on"], params["only"])


def hold(host: Host, **given: Any) -> dict[str, Any]:
    """A run of cdi_holds by Ansible."""
    params = {**dict.fromkeys(HOLDS), "max_disruption": "gpu", **given}
    return holds.report(
        holds.converge_holds(holds.with_signed_options(from_params(HoldsOptions, params), host), host, StateFiles(host))
    )


class Kept:
    """The exit status and log of one agent pass."""

    def __init__(self, host: Host) -> None:
        self.said: list[str] = []
        self.rc = agent.reapply(host, StateFiles(host), self.said.append)


def record(host: FakeHost, path: str) -> Any:
    return json.loads(host.text(path) or "null")


@contextmanager
def unlocked(_host: Host, _what: str) -> Iterator[None]:
    """The lock, held."""
    yield


def inside(monkeypatch: pytest.MonkeyPatch, host: FakeHost) -> None:
    """Make open_host use this host, with its lock free."""
    monkeypatch.setattr(machine, "open_machine", lambda: host)
    monkeypatch.setattr(session, "host_lock", unlocked)


# -- unsigned: the accepted input


def test_a_host_without_an_accepted_configuration_is_left_alone(shelf: Shelf) -> None:
    host = FakeHost({"/etc/sysctl": "mine"})
    kept = Kept(host)
    assert kept.rc == 0
    assert kept.said == ["Nothing to do. This host has no accepted configuration yet."]
    assert host.text("/etc/sysctl") == "mine"
    assert shelf.looks == []


def test_drift_is_repaired_and_logged_and_an_idle_pass_writes_nothing(shelf: Shelf) -> None:
    host = FakeHost()
    converge(host, units={"sysctl": X, "kernel-modules": X}, generation=4)
    host.put("/etc/sysctl", "drifted")
    kept = Kept(host)
    assert kept.rc == 0
    assert host.text("/etc/sysctl") == "x"
    assert kept.said == ["sysctl: write /etc/sysctl", "host CONVERGED"]
    host.calls.clear()
    again = Kept(host)
    assert again.rc == 0
    assert again.said == ["host CONVERGED"]
    assert host.calls == []


def test_accepted_input_survives_a_pass_killed_before_its_first_step(shelf: Shelf) -> None:
    """Kill the run at each change: reconciled units keep their new settings, and none is rolled back."""
    whole = FakeHost()
    converge(whole, units={"sysctl": X, "kernel-modules": X})
    for at in range(2, len(whole.calls) + 1):
        host = FakeHost()
        host.kill_at = at
        with pytest.raises(Killed):
            converge(host, units={"sysctl": X, "kernel-modules": X})
        host.kill_at = 0
        assert Kept(host).rc == 0, at
        kept = record(host, ASKED)["units"]
        assert {unit: host.text(f"/etc/{unit}") for unit in kept} == dict.fromkeys(kept, "x"), at
        assert Kept(host).said == ["host CONVERGED"], at


def test_the_next_pass_converges_after_a_kill_at_any_change(shelf: Shelf) -> None:
    def drifted() -> FakeHost:
        host = FakeHost()
        converge(host, units={"sysctl": X, "kernel-modules": X})
        host.put("/etc/sysctl", "drifted")
        host.put("/etc/kernel-modules", "drifted")
        host.calls.clear()
        return host

    whole = drifted()
    Kept(whole)
    assert len(whole.calls) >= 3
    for at in range(1, len(whole.calls) + 1):
        host = drifted()
        host.kill_at = at
        with pytest.raises(Killed):
            Kept(host)
        host.kill_at = 0
        assert Kept(host).rc == 0, at
        assert {host.text("/etc/sysctl"), host.text("/etc/kernel-modules")} == {"x"}, at
        assert record(host, ASKED) == record(whole, ASKED), at


def test_a_removed_unit_is_not_brought_back(shelf: Shelf, monkeypatch: pytest.MonkeyPatch) -> None:
    """After a failed removal the unit is still applied, and the accepted input still removes it."""
    host = FakeHost()
    converge(host, units={"sysctl": X, "kernel-modules": X})

    def stuck(path: str) -> None:
        raise OSError(30, "Read-only file system", path)

    with monkeypatch.context() as patch:
        patch.setattr(host, "remove", stuck)
        assert "Read-only" in converge(host, units={"kernel-modules": X, "sysctl": "absent"})["msg"]
    assert set(record(host, APPLIED)["units"]) == {"sysctl", "kernel-modules"}
    assert Kept(host).rc == 0
    assert host.text("/etc/sysctl") is None
    assert host.text("/etc/kernel-modules") == "x"


def test_a_refused_unit_keeps_its_previous_settings(shelf: Shelf) -> None:
    host = FakeHost()
    converge(host, units={"sysctl": X})
    assert converge(host, units={"sysctl": {"text": "no"}})["msg"]
    host.put("/etc/sysctl", "drifted")
    assert Kept(host).rc == 0
    assert host.text("/etc/sysctl") == "x"


@pytest.mark.parametrize("where", ["probe", "plan"])
@pytest.mark.parametrize(
    ("fault", "is_kept"), [(Refused("no"), False), (StepFailed("cannot"), True), (NotReady("not yet"), True)]
)
def test_refused_settings_are_not_stored_but_deferred_ones_are(
    shelf: Shelf, where: str, fault: BcdError, is_kept: bool
) -> None:
    host = FakeHost()
    converge(host, units={"sysctl": X})

    def raises(*_given: Any) -> Any:
        raise fault

    broken: dict[str, Any] = {where: raises}
    shelf.units["sysctl"] = shelf.units["sysctl"]._replace(**broken)
    assert fault.message in json.dumps(converge(host, units={"sysctl": Y}, writer="inventory")["units"])
    assert record(host, ASKED)["units"]["sysctl"] == (Y if is_kept else X)


def test_a_refused_section_leaves_no_record(shelf: Shelf) -> None:
    host = FakeHost()
    converge(host, units={"sysctl": {"text": "no"}, "nosuch": {}})
    assert host.calls == []


def test_check_mode_records_nothing(shelf: Shelf) -> None:
    host = FakeHost()
    converge(PredictedHost(host), units={"sysctl": X})
    assert host.calls == []


def test_units_excluded_by_only_are_not_stored(shelf: Shelf) -> None:
    host = FakeHost()
    converge(host, units={"sysctl": X, "kernel-modules": X}, only=["sysctl"])
    assert Kept(host).rc == 0
    assert host.text("/etc/sysctl") == "x"
    assert host.text("/etc/kernel-modules") is None


def test_a_unit_applied_by_its_own_module_is_maintained_beside_the_section(
    shelf: Shelf, monkeypatch: pytest.MonkeyPatch
) -> None:
    host = FakeHost()
    inside(monkeypatch, host)
    converge(host, units={"sysctl": X})
    unit_result("sysctl", shelf, SingleUnitRequest(Y), check_mode=False)
    unit_result("kernel-modules", shelf, SingleUnitRequest(X), check_mode=False)
    host.put("/etc/sysctl", "drifted")
    host.put("/etc/kernel-modules", "drifted")
    assert Kept(host).rc == 0
    assert host.text("/etc/sysctl") == "y"
    assert host.text("/etc/kernel-modules") == "x"
    unit_result("sysctl", shelf, SingleUnitRequest(None), check_mode=False)
    assert Kept(host).rc == 0
    assert host.text("/etc/sysctl") is None


def test_a_host_of_an_earlier_version_is_maintained_from_its_applied_settings(shelf: Shelf) -> None:
    host = FakeHost({APPLIED: state_format.render({"units": {"sysctl": X}})})
    assert Kept(host).rc == 0
    assert host.text("/etc/sysctl") == "x"


def test_a_damaged_state_file_is_reported_and_nothing_changes(shelf: Shelf) -> None:
    host = FakeHost({ASKED: "{", "/etc/sysctl": "mine"})
    kept = Kept(host)
    assert kept.rc == 1
    (said,) = kept.said
    assert said.startswith(
        f"host FAILED: {ASKED} is not a valid state file of version 2. Inspect it, then move it away ("
    )
    host.files.pop(ASKED)
    converge(host, units={"sysctl": X})
    assert Kept(host).rc == 0


JSON = some.recursive(
    some.none() | some.booleans() | some.integers() | some.text(max_size=5),
    lambda inner: some.lists(inner, max_size=3) | some.dictionaries(some.text(max_size=5), inner, max_size=3),
    max_leaves=8,
)


@pytest.mark.slow
@given(
    some.fixed_dictionaries(
        {"version": some.just(1)},
        optional={"units": JSON, "host": JSON, "limits": JSON, "devices": JSON},
    ),
    some.fixed_dictionaries({"version": some.just(1)}, optional={"last": JSON, "repairs": JSON, "told": JSON}),
)
def test_any_state_file_content_ends_with_a_message(asked: Any, told: Any) -> None:
    host = FakeHost({ASKED: json.dumps(asked), AGENT: json.dumps(told)})
    kept = Kept(host)
    assert kept.rc in (0, 1, 2)
    assert kept.said
    assert not [line for line in kept.said if "bug in bettercompute.bcd" in line]


# -- how far a pass goes, and when the next one is due


def test_an_unattended_pass_keeps_the_last_disruption_limit(shelf: Shelf) -> None:
    host = FakeHost()
    converge(host, units={"gpu-settings": X})
    assert converge(host, units={"gpu-settings": Y}, max_disruption="service")["units"][0]["pending"]
    kept = Kept(host)
    assert kept.rc == 0
    assert host.text("/etc/gpu-settings") == "x"
    assert "this run allows service" in kept.said[-1]
    converge(host, units={"gpu-settings": Y}, max_disruption="gpu")
    host.put("/etc/gpu-settings", "drifted")
    assert Kept(host).rc == 0
    assert host.text("/etc/gpu-settings") == "y"


def test_an_invalid_disruption_limit_allows_no_disruption(shelf: Shelf) -> None:
    host = FakeHost(
        {ASKED: state_format.render({"units": {"gpu-settings": X}, "host": {"max_disruption": "everything"}})}
    )
    kept = Kept(host)
    assert kept.rc == 0
    assert host.text("/etc/gpu-settings") is None
    assert "this run allows none" in kept.said[-1]


def test_the_disruption_limit_of_a_unit_module_applies_too(shelf: Shelf, monkeypatch: pytest.MonkeyPatch) -> None:
    host = FakeHost()
    inside(monkeypatch, host)
    unit_result("gpu-settings", shelf, SingleUnitRequest(X), check_mode=False)
    unit_result("sysctl", shelf, SingleUnitRequest(X, max_disruption="none"), check_mode=False)
    host.put("/etc/gpu-settings", "drifted")
    Kept(host)
    assert record(host, ASKED)["limits"] == {"sysctl": "none"}
    assert host.text("/etc/gpu-settings") == "drifted"
    unit_result("sysctl", shelf, SingleUnitRequest(X), check_mode=False)
    assert Kept(host).rc == 0
    assert host.text("/etc/gpu-settings") == "x"
    unit_result("sysctl", shelf, SingleUnitRequest(X, max_disruption="none"), check_mode=False)
    converge(host, units={"sysctl": X, "gpu-settings": Y}, only=["gpu-settings"])
    assert record(host, ASKED)["limits"] == {"sysctl": "none"}
    converge(host, units={"sysctl": X, "gpu-settings": Y}, only=["sysctl"])
    assert "limits" not in record(host, ASKED)


@pytest.mark.parametrize(
    ("unit", "rc"),
    [("sysctl", 0), ("cpu", 0), ("iommu", 2)],
    ids=["converged", "waits for a reboot", "waits for what may come"],
)
def test_the_exit_status_says_whether_another_pass_is_due(shelf: Shelf, unit: str, rc: int) -> None:
    host = FakeHost()
    converge(host, units={unit: X})
    assert Kept(host).rc == rc


@pytest.mark.parametrize(
    ("waits", "rc"),
    [
        (("Busy",), 0),
        (("RebootRequired",), 0),
        (("Busy", "RebootRequired"), 0),
        (("NotReady",), 2),
        (("Busy", "NotReady"), 2),
    ],
)
def test_waiting_for_a_reboot_or_a_workload_causes_no_early_retry(
    shelf: Shelf, waits: tuple[str, ...], rc: int
) -> None:
    def plan(*_given: Any) -> Any:
        todo = PlanBuilder()
        for reason in waits:
            todo.wait(reason, f"iommu: {reason}: reboot the node")
        return todo.plan()

    shelf.units["iommu"] = shelf.units["iommu"]._replace(plan=plan)
    host = FakeHost()
    converge(host, units={"iommu": X})
    assert Kept(host).rc == rc


def test_an_unfinished_unit_causes_an_early_retry() -> None:
    outcome = Outcome("iommu", changed=False, state="progressing")
    result: dict[str, Any] = {"state": "progressing", "pending": []}
    assert agent._status([outcome], [result]) == 2
    assert agent._status([outcome._replace(needs=("token",))], [result]) == 0


def test_a_repair_is_a_step_that_was_done_and_changed_something() -> None:
    done, left = {"action": "write it", "done": True}, {"action": "restart it", "done": False}
    told = agent._repairs(
        [{"unit": "cpu", "changed": True, "steps": [done, left]}, {"unit": "mig", "changed": False, "steps": [done]}]
    )
    assert told == (repairs.Repair("cpu", "write it"),)


def test_a_terminal_error_fails_the_agent(shelf: Shelf) -> None:
    host = FakeHost({ASKED: state_format.render({"units": {"sysctl": {"text": "no"}, "iommu": X}})})
    kept = Kept(host)
    assert kept.rc == 1
    assert "sysctl: no is refused" in kept.said[-1]


# -- holds


@pytest.mark.slow
def test_holds_are_maintained_and_their_events_wait_for_the_next_run() -> None:
    host = hold_host()
    host.put("/dev/kmsg", "")
    first, second = uuids(host)
    hold(host, assignments=[assign("a1", first), assign("a2", second)], generation=3, node_id="node-1")
    before = host.text("/etc/cdi/bcd-a1.json")
    for path in ("/etc/cdi/bcd-a1.json", "/run/bcd/allocations/a2.env"):
        host.files.pop(path)
    kept = Kept(host)
    assert kept.rc == 0
    assert kept.said[-1] == "devices CONVERGED"
    assert host.text("/etc/cdi/bcd-a1.json") == before
    assert host.text("/run/bcd/allocations/a2.env")
    assert [repair["unit"] for repair in record(host, AGENT)["repairs"]] == ["devices"] * 2
    told = hold(host, assignments=[assign("a1", first), assign("a2", second)], generation=3, node_id="node-1")
    assert [event["type"] for event in told["events"]] == ["AllocationBound"] * 2
    host.calls.clear()
    assert Kept(host).rc == 0
    assert host.calls == []


@pytest.mark.parametrize("case", ["released", "wanted by another", "record lost"])
def test_a_pending_release_is_rechecked_soon(case):
    host = hold_host()
    gpu = uuids(host)[0]
    hold(host, assignments=[assign("a1", gpu, binding=KUBERNETES)], generation=1, node_id="node-1")
    add_kubelet(host, Pod("1b4e28ba-2fa1-11d2-883f-0016d3cca427", "train", (Container("main", (gpu,), "app"),)))
    wanted = [assign("a2", gpu)] if case == "wanted by another" else []
    assert hold(host, assignments=wanted, exclusive=True, generation=2, node_id="node-1")["releasing"] == ["a1"]
    if case == "record lost":
        host.put("/var/lib/bcd-hostconfig/releasing.json", "{")
    assert Kept(host).rc == 2
    add_kubelet(host)
    assert Kept(host).rc == 0


def test_an_interrupted_bind_is_finished_by_the_agent_and_reported_by_the_next_run() -> None:
    host = hold_host()
    (gpu, _other) = uuids(host)
    host.kill_at = 3
    with pytest.raises(Killed):
        hold(host, assignments=[assign("a1", gpu)], generation=3, node_id="node-1", writer="inventory")
    host.kill_at = 0
    assert Kept(host).rc == 0
    assert host.text("/etc/cdi/bcd-a1.json")
    told = hold(host, assignments=[assign("a1", gpu)], generation=3, node_id="node-1")
    assert [event["type"] for event in told["events"]] == ["AllocationBound"]
    assert told["kept"] == ["a1"]


def test_hold_options_are_stored_with_the_assignments() -> None:
    host = hold_host()
    (gpu, other) = uuids(host)
    given = {"passthrough": [{"gpu": other, "instance": "vm-1"}], "max_cdi_version": "0.6.0", "slot_count": 8}
    hold(host, assignments=[assign("a1", gpu)], generation=3, node_id="node-1", **given)
    kept = agent.accepted_config(host).devices
    assert kept is not None
    assert {name: getattr(kept, name) for name in given} == given


def test_invalid_hold_options_are_not_stored() -> None:
    host = hold_host()
    (gpu, _other) = uuids(host)
    hold(host, assignments=[assign("a 1", gpu)])
    assert agent.accepted_config(host).devices is None
    assert host.calls == []


def test_a_failed_host_section_does_not_block_holds(shelf: Shelf) -> None:
    host = hold_host()
    (gpu, _other) = uuids(host)
    hold(host, assignments=[assign("a1", gpu)], generation=3, node_id="node-1")
    wrong = {**record(host, ASKED), "units": {"sysctl": {"text": "no"}}}
    host.put(ASKED, json.dumps(wrong))
    host.files.pop("/etc/cdi/bcd-a1.json")
    assert Kept(host).rc == 1
    assert host.text("/etc/cdi/bcd-a1.json")


# -- signed


class Signed:
    """A host whose root pins a control plane, which has signed a spec for it."""

    def __init__(self, host: FakeHost, **more: Any) -> None:
        self.plane = ControlPlane()
        self.host = host
        host.put(CONFIG, self.plane.config(**more))

    def spec(self, generation: int = 1, **sections: Any) -> dict[str, Any]:
        return self.plane.desired_state("node-1", generation, **sections)


def test_an_accepted_spec_is_reapplied_after_its_certificate_expires(shelf: Shelf) -> None:
    host = FakeHost()
    signed = Signed(host)
    short = signed.plane.root.worker(end=host.unix + DAY)
    assert "msg" not in converge(host, signed_spec=signed.spec(host={"sysctl": X}, signer=short))
    host.unix += 2 * DAY
    host.put("/etc/sysctl", "drifted")
    kept = Kept(host)
    assert kept.rc == 0
    assert host.text("/etc/sysctl") == "x"
    host.calls.clear()
    assert Kept(host).rc == 0
    assert host.calls == []
    refused = converge(host, signed_spec=signed.spec(2, host={"sysctl": Y}, signer=short))
    assert refused["section"]["state"] == "FAILED"  # a new body needs a certificate that is good
    assert Kept(host).rc == 0
    assert host.text("/etc/sysctl") == "x"


def test_an_accepted_spec_whose_pass_died_is_applied(shelf: Shelf) -> None:
    host = FakeHost()
    signed = Signed(host)
    host.kill_at = 2  # it is remembered, and no more
    with pytest.raises(Killed):
        converge(host, signed_spec=signed.spec(host={"sysctl": X}))
    host.kill_at = 0
    assert Kept(host).rc == 0
    assert host.text("/etc/sysctl") == "x"


def test_unsigned_stored_specs_are_ignored_if_signing_is_required(shelf: Shelf) -> None:
    host = FakeHost()
    converge(host, units={"sysctl": X})
    Signed(host)
    host.put("/etc/sysctl", "drifted")
    kept = Kept(host)
    assert kept.rc == 0
    assert host.text("/etc/sysctl") == "drifted"
    assert kept.said == ["Nothing to do. This host requires a signed spec and has not accepted one yet."]


def test_a_stored_spec_under_another_pin_is_refused(shelf: Shelf) -> None:
    host = FakeHost()
    converge(host, signed_spec=Signed(host).spec(host={"sysctl": X}))
    Signed(host)  # another control plane is pinned
    host.put("/etc/sysctl", "drifted")
    kept = Kept(host)
    assert kept.rc == 1
    assert host.text("/etc/sysctl") == "drifted"
    assert kept.said[0].startswith("host FAILED: ")


def test_a_stored_spec_for_another_node_is_refused(shelf: Shelf) -> None:
    host = FakeHost()
    signed = Signed(host, join=True)
    plane = signed.plane
    host.put(JOIN_RECORD_FILE, json.dumps(plane.join_response("node-1", roots=[plane.root])))
    converge(host, signed_spec=signed.spec(host={"sysctl": X}))
    assert host.text("/etc/sysctl") == "x"
    host.put(JOIN_RECORD_FILE, json.dumps(plane.join_response("node-2", roots=[plane.root])))
    host.put("/etc/sysctl", "drifted")
    kept = Kept(host)
    assert kept.rc == 1
    assert host.text("/etc/sysctl") == "drifted"
    assert "for node node-1, but this host is node-2" in kept.said[0]


def test_a_reenrolled_host_is_maintained_under_its_new_node_id(shelf: Shelf) -> None:
    host = FakeHost()
    signed = Signed(host, join=True)
    plane = signed.plane
    host.put(JOIN_RECORD_FILE, json.dumps(plane.join_response("node-1", roots=[plane.root])))
    converge(host, signed_spec=signed.spec(host={"sysctl": X}), node_id="node-1")
    host.put(JOIN_RECORD_FILE, json.dumps(plane.join_response("node-2", roots=[plane.root])))
    assert "msg" not in hold(host, signed_spec=plane.desired_state("node-2", 1, host={"sysctl": X}, devices=[]))
    host.put("/etc/sysctl", "drifted")
    assert Kept(host).rc == 0
    assert host.text("/etc/sysctl") == "x"


def test_a_tampered_stored_spec_is_refused(shelf: Shelf) -> None:
    host = FakeHost()
    signed = Signed(host)
    converge(host, signed_spec=signed.spec(host={"sysctl": X}))
    memory = record(host, ACCEPTED_STATE_FILE)
    memory["envelope"]["body"] = signed.spec(host={"sysctl": Y})["body"]
    host.put(ACCEPTED_STATE_FILE, json.dumps(memory))
    assert Kept(host).rc == 1
    assert host.text("/etc/sysctl") == "x"


def test_a_signed_spec_maintains_only_its_sections(shelf: Shelf) -> None:
    host = hold_host()
    (gpu, _other) = uuids(host)
    signed = Signed(host)
    envelope = signed.spec(devices=[assign("a1", gpu)])
    assert hold(host, signed_spec=envelope, slot_count=8)["bound"] == ["a1"]
    host.files.pop("/etc/cdi/bcd-a1.json")
    kept = Kept(host)
    assert kept.rc == 0
    assert [line.partition(" ")[0] for line in kept.said if "gpu-health" not in line][-1:] == ["devices"]
    assert host.text("/etc/cdi/bcd-a1.json")
    found = agent.accepted_config(host)
    assert found.host is None
    assert found.devices.slot_count == 8


# -- reporting to the next run


def test_the_next_run_reports_repairs_once(shelf: Shelf) -> None:
    host = FakeHost()
    assert "agent" not in converge(host, units={"sysctl": X})
    host.put("/etc/sysctl", "drifted")
    Kept(host)
    planned = converge(PredictedHost(host), units={"sysctl": X})
    told = converge(host, units={"sysctl": X})
    repaired = [{"at": host.unix, "unit": "sysctl", "action": "write /etc/sysctl"}]
    assert planned["agent"]["repairs"] == told["agent"]["repairs"] == repaired
    assert told["agent"]["last"] == {
        "at": host.unix,
        "boot_id": "first-boot",
        "host": {"state": "CONVERGED", "message": ""},
        "devices": None,
    }
    assert told["ansible_facts"]["bcd_converge_status"]["agent"] == told["agent"]
    assert told["changed"] is False
    assert "agent" not in converge(host, units={"sysctl": X})


def test_a_killed_or_non_final_run_leaves_repairs_unreported(shelf: Shelf) -> None:
    host = FakeHost()
    converge(host, units={"sysctl": X, "kernel-modules": X})
    host.put("/etc/sysctl", "drifted")
    Kept(host)
    host.kill_at = len(host.calls) + 1  # as it says that it has told
    with pytest.raises(Killed):
        converge(host, units={"sysctl": X, "kernel-modules": X})
    host.kill_at = 0
    assert converge(host, units={"sysctl": X, "kernel-modules": X}, only=["sysctl"])["agent"]["repairs"]
    assert converge(host, units={"sysctl": X, "kernel-modules": X})["agent"]["repairs"]
    assert "agent" not in converge(host, units={"sysctl": X, "kernel-modules": X})


def test_a_manual_pass_shows_repairs_without_marking_them_reported(
    shelf: Shelf, monkeypatch: pytest.MonkeyPatch
) -> None:
    host = FakeHost()
    inside(monkeypatch, host)
    converge(host, units={"sysctl": X})
    host.put("/etc/sysctl", "drifted")
    Kept(host)
    options = agent.accepted_config(host).host
    assert options is not None
    asked = record(host, ASKED)
    assert section.run_section(options, check_mode=False)["agent"]["repairs"]
    assert converge(host, units={"sysctl": X})["agent"]["repairs"]
    assert record(host, ASKED) == asked


def test_a_manual_pass_over_holds_does_not_mark_repairs_reported(shelf: Shelf, monkeypatch: pytest.MonkeyPatch) -> None:
    host = hold_host()
    inside(monkeypatch, host)
    given: dict[str, Any] = {"assignments": [assign("a1", uuids(host)[0])], "generation": 3, "node_id": "node-1"}
    hold(host, **given)
    host.files.pop("/etc/cdi/bcd-a1.json")
    Kept(host)
    options = agent.accepted_config(host).devices
    assert options is not None
    assert holds.run_holds(options, False)["agent"]["repairs"]
    asked = {**dict.fromkeys(HOLDS), "max_disruption": "gpu", **given}
    assert holds.holds_result(asked, False)["agent"]["repairs"]
    assert "agent" not in holds.holds_result(asked, False)


def test_every_run_reports_an_unconverged_host(shelf: Shelf) -> None:
    host = FakeHost()
    converge(host, units={"iommu": X})
    Kept(host)
    for _run in range(2):
        last = converge(host, units={"iommu": X})["agent"]["last"]
        assert last["host"] == {"state": "PROGRESSING", "message": "iommu: /sys/never is missing"}


def test_the_agent_record_is_bounded_and_readable_only_by_root() -> None:
    host = FakeHost()
    for number in range(7):
        more = [repairs.Repair("sysctl", f"step {number}.{each} " + "x" * 5000) for each in range(30)]
        repairs.record_pass(host, "host", "PROGRESSING", "y" * 5000, more)
    found = repairs.read_record(host)
    assert [repair["number"] for repair in found["repairs"]] == list(range(111, 211))
    assert found["repairs"][-1]["action"].startswith("step 6.29 ")
    assert len(host.text(AGENT) or "") < 150_000
    assert host.files[AGENT].mode == 0o600


def test_reported_repairs_stay_reported_after_truncation() -> None:
    host = FakeHost()
    repairs.record_pass(host, "host", "CONVERGED", "", [repairs.Repair("sysctl", "a step")])
    repairs.mark_reported(host)
    found = record(host, AGENT)
    host.put(AGENT, json.dumps({**found, "repairs": []}))
    repairs.record_pass(host, "host", "CONVERGED", "", [repairs.Repair("sysctl", "another")])
    news = repairs.pending_report(host)
    assert news is not None
    assert [each["action"] for each in news["repairs"]] == ["another"]


def test_an_unwritable_record_does_not_stop_the_pass(shelf: Shelf, monkeypatch: pytest.MonkeyPatch) -> None:
    host = FakeHost()
    converge(host, units={"sysctl": X})
    host.put("/etc/sysctl", "drifted")
    write = host.write

    def full(path: str, text: str, mode: int) -> None:
        if path == AGENT:
            raise OSError(28, "No space left on device", path)
        write(path, text, mode)

    monkeypatch.setattr(host, "write", full)
    kept = Kept(host)
    assert kept.rc == 0
    assert host.text("/etc/sysctl") == "x"
    assert kept.said[0] == f"Cannot write {AGENT}: No space left on device. Later runs will not report this pass."


# -- the subcommand


def test_the_agent_skips_the_units_of_an_excluded_host(shelf: Shelf, monkeypatch: pytest.MonkeyPatch) -> None:
    host = FakeHost({ASKED: state_format.render({"units": {"sysctl": X}}), CONFIG: "[host]\nunits = false\n"})
    inside(monkeypatch, host)
    said: list[str] = []
    assert agent.run(said.append) == 0
    assert said == [f"Nothing to do. {MANAGED_OUTSIDE}"]
    assert host.text("/etc/sysctl") is None


def test_an_untrusted_configuration_fails_the_agent(shelf: Shelf, monkeypatch: pytest.MonkeyPatch) -> None:
    host = FakeHost({ASKED: state_format.render({"units": {"sysctl": X}}), CONFIG: ""})
    host.files[CONFIG] = host.files[CONFIG]._replace(mode=0o664)
    inside(monkeypatch, host)
    said: list[str] = []
    assert agent.run(said.append) == 1
    assert host.calls == []
    assert said == [f"{CONFIG} must be a regular file root owns that no one else can write"]


def test_the_agent_requires_root(shelf: Shelf, monkeypatch: pytest.MonkeyPatch) -> None:
    host = FakeHost()
    host.user = 1000
    inside(monkeypatch, host)
    said: list[str] = []
    assert agent.run(said.append) != 0
    assert "This account is not root" in said[0]


def test_the_agent_yields_to_a_running_pass(shelf: Shelf, monkeypatch: pytest.MonkeyPatch) -> None:
    host = FakeHost({ASKED: state_format.render({"units": {"sysctl": X}})})
    inside(monkeypatch, host)
    asked: list[str] = []

    def held(_host: Host, what: str) -> None:  # with no wait of its own: many that come and go are waited for
        asked.append(what)
        raise LockHeld(f"another pass holds {what}")

    monkeypatch.setattr(session, "host_lock", held)
    said: list[str] = []
    assert agent.run(said.append) == 0
    assert asked == ["bcd agent"]
    assert host.calls == []
    assert said[0].startswith("Skipped because another pass is running. ")


@pytest.mark.parametrize(("retryable", "rc"), [(True, 2), (False, 1)])
def test_a_failure_to_open_the_host_is_retried_if_it_is_retryable(
    shelf: Shelf, monkeypatch: pytest.MonkeyPatch, retryable: bool, rc: int
) -> None:
    host = FakeHost({ASKED: state_format.render({"units": {"sysctl": X}})})
    inside(monkeypatch, host)

    def fails(_host: Host, _what: str) -> None:
        raise StepFailed("the lock is on a disk that is full", retryable)

    monkeypatch.setattr(session, "host_lock", fails)
    said: list[str] = []
    assert agent.run(said.append) == rc
    assert said == ["the lock is on a disk that is full"]
    assert host.calls == []


def test_a_bug_in_the_host_section_is_logged_and_does_not_block_holds(
    shelf: Shelf, monkeypatch: pytest.MonkeyPatch
) -> None:
    host = hold_host()
    hold(host, assignments=[assign("a1", uuids(host)[0])], generation=3, node_id="node-1")
    converge(host, units={"sysctl": X})
    host.files.pop("/etc/cdi/bcd-a1.json")

    def broken(*_given: Any) -> None:
        raise KeyError("x")

    monkeypatch.setattr(agent, "converge_section", broken)
    kept = Kept(host)
    assert kept.rc == 1
    assert host.text("/etc/cdi/bcd-a1.json")
    assert any(line.startswith("host FAILED: ") and "KeyError" in line for line in kept.said)
    assert "devices CONVERGED" in kept.said


def test_a_pass_finishes_after_sigterm(shelf: Shelf, monkeypatch: pytest.MonkeyPatch) -> None:
    """A package manager that is killed leaves a broken database."""
    host = FakeHost({ASKED: state_format.render({"units": {"sysctl": X, "kernel-modules": Y}})})
    inside(monkeypatch, host)
    stopped: list[int] = []
    write = host.write

    def told_to_stop(path: str, text: str, mode: int) -> None:
        if path.startswith("/etc/"):
            os.kill(os.getpid(), signal.SIGTERM)
        write(path, text, mode)

    monkeypatch.setattr(host, "write", told_to_stop)
    before = signal.signal(signal.SIGTERM, lambda number, _frame: stopped.append(number))
    try:
        assert agent.run(lambda _line: None) == 0
        assert stopped == []
        os.kill(os.getpid(), signal.SIGTERM)
        assert stopped == [signal.SIGTERM]  # who waited for it before does again
    finally:
        signal.signal(signal.SIGTERM, before)
    assert [host.text("/etc/sysctl"), host.text("/etc/kernel-modules")] == ["x", "y"]


def test_the_agent_subcommand_runs_a_pass(shelf: Shelf, monkeypatch: pytest.MonkeyPatch, capsys: Any) -> None:
    host = FakeHost({ASKED: state_format.render({"units": {"sysctl": X}})})
    inside(monkeypatch, host)
    assert agent.run() == 0
    assert capsys.readouterr().out == "sysctl: write /etc/sysctl\nhost CONVERGED\n"


def test_a_journal_entry_is_always_one_line(
    shelf: Shelf, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    shelf.keeper("sysctl", path="/etc/x\nhost CONVERGED")
    host = FakeHost({ASKED: state_format.render({"units": {"sysctl": X}})})
    inside(monkeypatch, host)
    assert agent.run() == 0
    assert capsys.readouterr().out == "sysctl: write /etc/x host CONVERGED\nhost CONVERGED\n"


def test_an_unavailable_journal_does_not_abort_a_pass(shelf: Shelf, monkeypatch: pytest.MonkeyPatch) -> None:
    host = FakeHost({ASKED: state_format.render({"units": {"sysctl": X, "kernel-modules": Y}})})
    inside(monkeypatch, host)
    reading, writing = os.pipe()
    os.close(reading)
    with open(writing, "w", encoding="utf-8") as gone:
        monkeypatch.setattr(sys, "stdout", gone)
        assert agent.run() == 0
    assert [host.text("/etc/sysctl"), host.text("/etc/kernel-modules")] == ["x", "y"]
    assert json.loads(host.text(AGENT) or "")["last"]["host"]["state"] == "CONVERGED"


@pytest.mark.parametrize("how", ["held back", "cannot be looked at"])
def test_a_unit_that_left_the_section_before_its_first_step_is_not_applied_by_the_agent(
    shelf: Shelf, monkeypatch: pytest.MonkeyPatch, how: str
) -> None:
    """Accepted settings that were never started are not applied, and the next section replaces them all."""
    host = FakeHost()
    inside(monkeypatch, host)
    if how == "held back":
        converge(host, units={"sysctl": X, "gpu-settings": Y}, max_disruption="none")
    else:
        host.unreadable.add("/etc/gpu-settings")
        converge(host, units={"sysctl": X, "gpu-settings": Y}, writer="inventory")
        host.unreadable.clear()
    assert "gpu-settings" in json.loads(host.text(ASKED) or "")["units"]
    converge(host, units={"sysctl": X, "gpu-settings": "unmanaged"})
    assert agent.run(lambda _line: None) == 0
    assert host.text("/etc/gpu-settings") is None
    assert json.loads(host.text(ASKED) or "")["units"] == {"sysctl": X}
    host.calls.clear()
    converge(host, units={"sysctl": X})
    assert host.calls == []
