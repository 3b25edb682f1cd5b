# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""`[host] units = false` refuses to apply or remove units. Holds work on every way in."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.devices.holds_boot import restore_at_boot
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.agent import service as agent
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.status import status_result
from tests.pki import ControlPlane
from tests.unit.entry.helper.helped import CONFIG, ask
from tests.unit.node_spec.driven import DrivenHost, wire

DISABLED = "[host]\nunits = false\n"
REFUSAL = "host.unit: this host's configuration is managed outside bcd ([host] units = false in root's config.toml)"
SYSCTL = {"sysctl": {"text": "x"}}
ENV_FILE = "/run/bcd/allocations/a0.env"


@pytest.fixture
def node(monkeypatch, tmp_path):
    return DrivenHost(monkeypatch, tmp_path)


@pytest.fixture
def disabled(node):
    node.machine.put(CONFIG, DISABLED)
    return node


@pytest.mark.parametrize("route", ["module", "helper"])
def test_a_hold_is_planned_bound_and_released(disabled, route):
    assert disabled.devices(route, disabled.assignments(["a0"]), check=True)["bound"] == ["a0"]
    assert disabled.devices(route, disabled.assignments(["a0"]))["bound"] == ["a0"]
    assert disabled.devices(route, [])["released"] == ["a0"]
    assert disabled.unit(route, "sysctl", SYSCTL["sysctl"])["msg"] == REFUSAL


def test_the_roles_bind_the_holds_of_an_inventory_without_units(disabled):
    variables = {"bcd_converge_units": {}, "bcd_devices_assignments": [disabled.hold("a0")]}

    assert not disabled.role("host", **variables).get("failed")
    assert not disabled.role("devices", **variables).get("failed")
    assert disabled.holds() == {"a0"}


def test_a_complete_spec_without_units_converges(disabled):
    status = disabled.send({"generation": 3, "devices": [disabled.hold("a0")]})

    assert status["state"] == "CONVERGED"
    assert status["observed_generation"] == 3
    assert disabled.holds() == {"a0"}


def test_a_spec_with_units_fails_only_that_section(disabled):
    status = disabled.send({"generation": 3, "host": wire(sysctl="x"), "devices": [disabled.hold("a0")]})

    assert status["sections"]["host"]["message"] == REFUSAL
    assert status["sections"]["devices"]["state"] == "CONVERGED"
    assert disabled.units()["sysctl"] is None


def test_a_signed_section_is_refused_only_if_it_has_units(node):
    plane = ControlPlane()
    node.machine.put(CONFIG, plane.config() + DISABLED)

    assert node.section(signed_spec=plane.desired_state(host={}))["section"]["state"] == "CONVERGED"
    assert node.section(signed_spec=plane.desired_state(generation=2, host=SYSCTL))["msg"] == REFUSAL


def test_a_spec_without_units_removes_no_earlier_one(node):
    node.send({"generation": 3, "host": wire(sysctl="x")})
    node.machine.put(CONFIG, DISABLED)

    assert node.send({"generation": 4, "devices": [node.hold("a0")]})["message"] == REFUSAL
    assert node.units()["sysctl"] == "x"
    assert node.holds() == {"a0"}


def test_the_agent_and_status_attend_to_the_holds_and_not_to_the_units(node):
    node.section(units=SYSCTL)
    node.devices("module", node.assignments(["a0"]))
    node.machine.put(CONFIG, DISABLED)
    del node.machine.files["/etc/sysctl"]
    del node.machine.files["/etc/cdi/bcd-a0.json"]
    assert status_result()["state"] == "progressing"

    assert agent.run(print) == 0

    assert node.holds() == {"a0"}
    assert node.units()["sysctl"] is None
    status = status_result()
    assert status["state"] == "converged"
    assert status["units"] == []


def test_a_boot_restores_a_hold(disabled):
    disabled.devices("module", disabled.assignments(["a0"]))
    del disabled.machine.files[ENV_FILE]

    assert restore_at_boot(disabled.machine) == 0
    assert disabled.machine.exists(ENV_FILE)


def test_the_helper_serves_a_workload_managers_own_holds(disabled):
    assert ask({"op": "file.write", "kind": "allocation-env", "id": "a0", "content": "BCD_ALLOCATION_ID=a0\n"})[
        "changed"
    ]
    assert "msg" not in ask({"op": "slice.remove", "slice": "bcd-alloc-a0.slice"})


@pytest.mark.parametrize("text", ["[host]\nunits = 3\n", "[host\n"])
def test_an_invalid_configuration_still_refuses_holds(node, text):
    node.machine.put(CONFIG, text)

    assert node.devices("module", node.assignments(["a0"]))["refused_by_config"]
    assert node.holds() == set()
