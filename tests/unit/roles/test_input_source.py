# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The layers of overrides, and the options that tell a host who sends a section and what it removes."""

from __future__ import annotations

import json
from types import SimpleNamespace

import pytest
import yaml

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.roles import writers
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.roles.devices import read_holds_options
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.roles.playbook_inputs import variables_read
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.roles.section_writer import section_writer
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.roles.units import read_section
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.variables import InvalidVariable, Variables
from tests.unit.roles import test_role_options
from tests.unit.roles.name_check import check

UNITS = "bcd_converge_units"
LAST = "bcd_converge_overrides"
FIRST = "bcd_converge_overrides_a"
SECOND = "bcd_converge_overrides_b"
SYSCTL = {"sysctl": {"vm.swappiness": 10}}


@pytest.fixture
def host(monkeypatch):
    """Return the variables of a task, from those of the inventory and of the role's call."""

    def variables(inventory, call=None):
        call = call or {}
        monkeypatch.setattr(writers, "call_variables", lambda _task: [call])
        hostvars = SimpleNamespace(raw_get={"one": inventory}.get)
        return Variables({**inventory, **call, "inventory_hostname": "one", "hostvars": hostvars}, None)

    return variables


def source(variables):
    return section_writer(variables, is_shipped=False)


def test_layers_merge_in_the_order_of_their_names_and_the_plain_one_last(host):
    layers = {
        LAST: {"sysctl": {"c": 3}},
        SECOND: {"sysctl": {"b": 2, "c": 2}},
        FIRST: {"sysctl": {"a": 1, "b": 1, "c": 1}},
    }
    merged = {"a": 1, "b": 2, "c": 3}

    assert read_section(host({UNITS: {}, **layers})) == {"units": {"sysctl": merged}}
    (wire,) = read_section(host({"bcd_converge_wire_units": [], **layers}))["wire_units"]
    assert json.loads(wire["settings"]) == merged


def test_the_last_layer_that_names_a_unit_decides_whether_it_is_removed(host):
    nulled = {"sysctl": None}
    assert read_section(host({UNITS: SYSCTL, FIRST: nulled, LAST: {"cpu": {}}}))["units"]["sysctl"] == "overridden"
    assert read_section(host({UNITS: SYSCTL, FIRST: nulled, LAST: {"sysctl": {"a": 1}}}))["units"]["sysctl"] == {"a": 1}


def test_empty_overrides_exclude_the_layers_only_beside_a_signed_spec(host):
    signed = {"bcd_converge_signed_spec": {"body": ""}, FIRST: SYSCTL}
    assert read_section(host({**signed, LAST: {}})) == {"signed_spec": {"body": ""}}
    assert read_section(host({UNITS: {}, FIRST: SYSCTL, LAST: {}})) == {"units": SYSCTL}
    with pytest.raises(InvalidVariable, match=f"{FIRST} cannot be used with bcd_converge_signed_spec"):
        read_section(host(signed))


def test_an_invalid_layer_is_named(host):
    with pytest.raises(InvalidVariable, match=f"Invalid {SECOND} "):
        read_section(host({UNITS: {}, FIRST: SYSCTL, SECOND: ["sysctl"]}))


def test_layers_are_known_variables():
    assert check({FIRST: {}, "bcd_converge_overrides_dry_run": {}, "bcd_writer": "site"}) == []
    assert FIRST in variables_read("converge", {FIRST: {}})
    for typo in ("bcd_converge_override_a", "bcd_overrides_a"):
        assert check({typo: {}}) == [f"Unknown variable {typo} is ignored. Did you mean {FIRST}?"]


def test_an_inventory_and_a_call_send_their_own_names(host):
    inventory = {UNITS: SYSCTL, "bcd_writer": "site"}
    assert source(host(inventory)) == {"writer": "inventory", "writer_name": "site"}
    assert source(host(inventory, {UNITS: {}})) == {}
    named = host({**inventory, FIRST: SYSCTL}, {UNITS: {}, "bcd_writer": "database"})
    assert source(named) == {"writer_name": "database", "overridden_units": SYSCTL, "overridden_by": "site"}
    without_units = host({FIRST: SYSCTL}, {UNITS: {}, "bcd_writer": "database"})
    assert source(without_units) == {"writer_name": "database"}


def test_holds_have_the_same_writers(host):
    def writer(variables):
        options = read_holds_options(variables, {"assignments": {"type": "list"}, "writer_name": {}})
        return options["writer"], options.get("writer_name")

    inventory = {"bcd_devices_assignments": [], "bcd_writer": "site"}
    passed = {"bcd_devices_assignments": [{"allocation_id": "job"}]}
    assert writer(host(inventory)) == ("inventory", "site")
    assert writer(host(inventory, passed)) == ("task", None)
    assert writer(host(inventory, {**passed, "bcd_writer": "database"})) == ("inventory", "database")


@pytest.mark.parametrize("name", ["", None, "two words", "x" * 65, True, ["site"]])
def test_an_invalid_name_fails(host, name):
    with pytest.raises(InvalidVariable, match="bcd_writer"):
        source(host({UNITS: SYSCTL, "bcd_writer": name}))


def test_the_other_side_is_credited_with_the_settings_that_its_layers_decide(host):
    inventory = {"bcd_writer": "site", FIRST: {"sysctl": {"a": 1, "b": 1}}}
    call = {UNITS: SYSCTL, LAST: {"sysctl": {"b": 2}}}
    assert source(host(inventory, call)) == {"overridden_units": {"sysctl": {"a": 1}}, "overridden_by": "site"}


@pytest.mark.parametrize(
    ("units", "layer", "removed"),
    [
        (SYSCTL, {"sysctl": {"a": None}}, {"sysctl": [{"a": None}]}),
        ({"sysctl": {"a": None}}, {}, {"sysctl": [{"a": None}]}),
        ('{"sysctl": {"a": null}}', {}, {"sysctl": [{"a": None}]}),
        ({"hugepages": {"pages_2m": None}}, {}, {"hugepages": [{"pages2m": None}]}),
        ({}, {"k8s_join": {"labels": {"a": None, "b": "1"}}}, {"k8s-join": [{"labels": {"a": None}}]}),
        (
            {"kernel-modules": {"load": ["tun", "tap"]}},
            {"kernel_modules": {"load": ["tun"]}},
            {"kernel-modules": [{"load": ["tun", "tap"]}]},
        ),
        ({"kernel-modules": {"load": ["tun"]}}, {"kernel-modules": {"load": ["tun"]}}, None),
        ({"sysctl": {"a": None}}, {"sysctl": None}, None),
        (SYSCTL, {"sysctl": {"a": 1}}, None),
    ],
)
def test_explicit_removals(host, units, layer, removed):
    assert source(host({UNITS: units, FIRST: layer})).get("removed_settings") == removed


def test_a_template_in_the_units_that_renders_null_removes_nothing(tmp_path):
    text = yaml.safe_dump({UNITS: {"sysctl": {"a": "{{ none }}", "b": None}}})
    options = section_writer(test_role_options.host(tmp_path, text), is_shipped=True)
    assert options["removed_settings"] == {"sysctl": [{"b": None}]}


def test_a_signed_spec_has_neither_a_name_nor_removals(host):
    inventory = {"bcd_converge_signed_spec": {"body": ""}, "bcd_writer": "site", FIRST: {"sysctl": {"a": None}}}
    assert source(host({**inventory, LAST: {}})) == {"writer": "inventory"}
