# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A request to the helper merges with other writers' input, and gains no right from it."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import SectionOptions
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.agent import service as agent
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.section import run_section
from tests.pki import ControlPlane
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.hold_host import assign, hold_host, uuids
from tests.unit.fakes.package_sources import FINGERPRINT
from tests.unit.units.nvidia_driver.test_source import MIRROR, SETTINGS, SOURCE, URL, StockHost

from .helped import CONFIG, DEVICES, SECTION, UNIT, ask, stand_in

DROP_IN = "/etc/sysctl.d/90-bcd.conf"
SWAP, MAPS = "vm.swappiness", "vm.max_map_count"
REMOVALS = {
    "the unit": {**UNIT, "settings": None},
    "its key": {**UNIT, "settings": {SWAP: ""}, "remove": True},
    "absent": {**SECTION, "units": {"sysctl": "absent"}},
    "absent in the inventory": {**SECTION, "units": {"sysctl": "absent"}, "writer": "inventory"},
}


@pytest.fixture
def host(monkeypatch):
    files = {"/proc/sys/vm/swappiness": "60\n", "/proc/sys/vm/max_map_count": "65530\n", CONFIG: "[host]\n"}
    return stand_in(monkeypatch, FakeHost(files))


def as_root(units, **options):
    result = run_section(SectionOptions(units=units, **options), check_mode=False)
    assert result["section"]["state"] == "CONVERGED", result


def boot_keys(host):
    return {line.split()[0] for line in (host.text(DROP_IN) or "").splitlines() if line.startswith("vm.")}


@pytest.mark.parametrize(
    ("request_", "expected"),
    [
        ({**UNIT, "settings": {MAPS: 99999}}, {SWAP, MAPS}),
        ({**UNIT, "settings": {MAPS: 99999}, "exclusive": None}, {SWAP, MAPS}),
        ({**UNIT, "settings": {MAPS: 99999}, "exclusive": True}, {MAPS}),
        ({**SECTION, "units": {"sysctl": {MAPS: 99999}}}, {SWAP, MAPS}),
        ({**SECTION, "units": {"sysctl": {MAPS: 99999}}, "writer": "inventory"}, {MAPS}),
        ({**SECTION, "units": {}, "writer": "inventory"}, {SWAP}),
        ({**SECTION, "units": {}, "keep_units": False}, set()),
        *((removal, set()) for removal in REMOVALS.values()),
    ],
)
def test_a_request_removes_only_what_the_same_input_removes_as_root(host, request_, expected):
    as_root({"sysctl": {SWAP: 10}}, writer="inventory")

    assert "msg" not in ask(request_)
    agent.reapply(host, StateFiles(host), lambda _line: None)

    assert boot_keys(host) == expected


@pytest.mark.parametrize(("fail_on", "fails"), [(None, True), ("failed", False)])
def test_a_wait_fails_a_request_unless_it_sets_fail_on(host, fail_on, fails):
    result = ask(SECTION, units={"sysctl": {"vm.swapiness": 10}}, fail_on=fail_on)
    assert ("msg" in result) is fails


@pytest.mark.parametrize("name", REMOVALS)
def test_a_request_cannot_remove_what_a_node_spec_brought(host, name):
    as_root({"sysctl": {SWAP: 10}}, node_spec="given", generation=3)

    assert "NodeSpec" in ask(REMOVALS[name])["msg"]
    assert boot_keys(host) == {SWAP}


@pytest.mark.parametrize("name", REMOVALS)
def test_no_removal_passes_unsigned_on_a_host_that_requires_signatures(host, name):
    plane = ControlPlane()
    host.put(CONFIG, plane.config())
    as_root(None, signed_spec=plane.desired_state(host={"sysctl": {SWAP: 10}}))

    assert "signed spec" in ask(REMOVALS[name])["msg"]
    assert boot_keys(host) == {SWAP}


@pytest.mark.parametrize(("request_", "writer"), [(SECTION, "spec"), (SECTION, "shared"), (DEVICES, "fleet")])
def test_an_unknown_writer_is_refused(host, request_, writer):
    assert f"Invalid writer '{writer}'" in ask(request_, writer=writer)["msg"]


def test_an_account_cannot_release_the_hold_of_a_node_spec(monkeypatch):
    host = stand_in(monkeypatch, hold_host())
    ask(DEVICES, assignments=[assign("of_spec", uuids(host)[0])], node_spec="given", generation=3)

    assert "NodeSpec" in ask(DEVICES, assignments=[{"allocation_id": "of_spec"}], state="absent")["msg"]
    assert ask(DEVICES, assignments=[], exclusive=True)["released"] == []
    assert ask(DEVICES, assignments=[], writer="inventory")["released"] == []
    assert host.text("/etc/cdi/bcd-of_spec.json")


@pytest.mark.slow
def test_a_request_keeps_roots_package_source_but_cannot_name_one(monkeypatch):
    host = stand_in(monkeypatch, StockHost())
    host.put(CONFIG, "[host]\n")
    as_root({"nvidia-driver": SETTINGS}, writer="inventory")
    source = host.text(SOURCE)
    driver = {**UNIT, "unit": "nvidia-driver"}

    assert "msg" not in ask(driver, settings={"hold": True})
    for repository in (MIRROR, {**MIRROR, "url": f"{URL}/other"}):
        assert "allowed_sources" in ask(driver, settings={"repository": repository})["msg"]
    assert URL in source
    assert host.text(SOURCE) == source


@pytest.mark.slow
def test_a_request_does_not_revive_a_source_that_root_has_revoked(monkeypatch):
    host = stand_in(monkeypatch, StockHost())
    driver = {**UNIT, "unit": "nvidia-driver"}
    host.put(CONFIG, f"[packages]\nallowed_sources = {json.dumps([f'{URL}#{FINGERPRINT}'])}\n")
    assert "msg" not in ask(driver, settings=SETTINGS)
    host.put(CONFIG, "[host]\n")
    del host.files[SOURCE]

    for fields in ({"settings": {"hold": True}}, {"settings": {"hold": ""}, "remove": True}):
        assert "msg" in ask(driver, **fields)
    agent.reapply(host, StateFiles(host), lambda _line: None)

    assert host.text(SOURCE) is None
