# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""NodeSpecs that a launch carries in one variable."""

from __future__ import annotations

import base64
import hashlib
import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.node_spec.launch import MAX_LENGTH, SPECS, read_launch
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.node_spec.source import pin_node_spec, read_node_spec
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.roles.units import read_section
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.variables import InvalidVariable, Variables
from tests.awx.launch import encode_specs

SPEC = {"generation": 7, "host": {"sysctl": {"vm.swappiness": 10}}}
INVENTORY = {"bcd_converge_units": {"cpu": {}}, "bcd_node_spec_dir": "/specs"}


def host(value, **more):
    """Without a templar, any attempt to render a value fails."""
    return Variables({"inventory_hostname": "one", SPECS: value, **more}, None)


def test_the_launch_replaces_the_inventory_and_spec_files(tmp_path):
    variables = host(encode_specs({"one": SPEC}), **INVENTORY)
    assert read_section(variables) == {"units": SPEC["host"]}
    assert read_node_spec(variables).sha256 == hashlib.sha256(json.dumps(SPEC).encode()).hexdigest()
    assert pin_node_spec(variables, tmp_path / "copy") == {}


def test_a_host_without_a_spec_does_not_fall_back_to_the_inventory():
    with pytest.raises(InvalidVariable, match="has no NodeSpec for one"):
        read_section(host(encode_specs({"two": SPEC}), **INVENTORY))


def test_line_breaks_of_the_base64_program_are_accepted():
    wrapped = base64.encodebytes(json.dumps({"one": json.dumps(SPEC)}).encode()).decode()
    assert read_node_spec(host(wrapped)).generation == 7


@pytest.mark.parametrize(
    ("value", "problem"),
    [
        ("", "is empty"),
        (None, "is empty"),
        ("{{ lookup('env', '5ecret') }}", "is not base64"),
        ("5ecreté=", "is not base64"),
        ({"one": "5ecret"}, "is not base64"),
        (encode_specs({"one": SPEC})[:-8], "Invalid JSON"),
        (base64.b64encode(b'["5ecret"]').decode(), "JSON object"),
        (base64.b64encode(b'{"one": "5ecret", "one": ""}').decode(), "duplicate key one"),
        (encode_specs({}), "names no host"),
    ],
)
def test_an_invalid_launch_is_refused_and_not_quoted(value, problem):
    with pytest.raises(InvalidVariable, match=problem) as refused:
        read_section(host(value, **INVENTORY))
    assert "5ecret" not in refused.value.message


@pytest.mark.parametrize(("entry", "problem"), [("{", "Invalid JSON"), (SPEC, "as a string")])
def test_an_invalid_spec_fails_only_its_host(entry, problem):
    value = base64.b64encode(json.dumps({"one": entry, "two": json.dumps(SPEC)}).encode()).decode()
    with pytest.raises(InvalidVariable, match=problem):
        read_node_spec(host(value))
    assert read_node_spec(host(value, inventory_hostname="two")).generation == 7


def test_the_size_limit_is_exact():
    text = json.dumps({"one": json.dumps(SPEC)}).ljust(MAX_LENGTH // 4 * 3).encode()
    assert list(read_launch({SPECS: base64.b64encode(text).decode()})) == ["one"]
    with pytest.raises(InvalidVariable, match=r"1048580 characters, and the limit is 1048576\. Split the hosts"):
        read_launch({SPECS: base64.b64encode(text + b" ").decode()})
