# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Options given beside a signed spec must be omitted or equal to it."""

from __future__ import annotations

from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.node_spec.agreement import (
    agreed_devices,
    agreed_generation,
    agreed_section,
    agreed_unit,
    describe_difference,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused

UNITS: dict[str, dict[str, Any]] = {"sysctl": {"vm.swappiness": 10, "net.ipv4.ip_forward": 1}, "fabric-manager": {}}
ADVICE = ". Omit the options, or sign a spec that matches them."


def refused(read: Any, *given: Any) -> str:
    with pytest.raises(Refused) as raised:
        read(*given)
    return raised.value.message


# -- one unit


def test_normalized_options_agree_with_settings_that_were_signed_as_written() -> None:
    signed = {"cpu": {"isolate": " 2-3"}}
    assert agreed_unit(signed, "cpu", {"isolate": "2-3"}) == signed["cpu"]
    assert agreed_section(signed, {"cpu": {"isolate": "2-3"}}) == signed


def test_a_unit_gets_the_signed_settings() -> None:
    assert agreed_unit(UNITS, "sysctl", {}) == UNITS["sysctl"]
    assert agreed_unit(UNITS, "sysctl", {"net.ipv4.ip_forward": 1, "vm.swappiness": 10}) == UNITS["sysctl"]
    assert agreed_unit(UNITS, "fabric-manager", {}) == {}


@pytest.mark.parametrize(
    ("given", "said"),
    [
        (
            {"vm.swappiness": 11, "net.ipv4.ip_forward": 1},
            "vm.swappiness is 11 in the options but 10 in the signed spec",
        ),
        ({"vm.swappiness": "10", "net.ipv4.ip_forward": 1}, "vm.swappiness is '10' in the options but 10 in the"),
        ({"vm.swappiness": 10, "net.ipv4.ip_forward": True}, "net.ipv4.ip_forward is True in the options but 1 in the"),
        ({"vm.swappiness": 10}, "net.ipv4.ip_forward is missing from the options but 1 in the signed spec"),
        ({**UNITS["sysctl"], "a.b": 1}, "a.b is 1 in the options but missing from the signed spec"),
        ({**UNITS["sysctl"], "a.b": None}, "a.b is None in the options but missing from the signed spec"),
    ],
)
def test_edited_settings_are_refused(given: dict[str, Any], said: str) -> None:
    message = refused(agreed_unit, UNITS, "sysctl", given)
    assert message.startswith(f"sysctl: {said}")
    assert message.endswith(ADVICE)


def test_only_a_unit_that_the_spec_omits_can_be_removed() -> None:
    assert agreed_unit(UNITS, "cpu", None) is None
    assert refused(agreed_unit, UNITS, "sysctl", None) == (
        "Cannot remove sysctl: the signed spec includes it. Omit state, or sign a spec without sysctl."
    )
    told = "The signed spec does not include cpu. Sign a spec that includes it, or set state: absent."
    assert (
        refused(agreed_unit, UNITS, "cpu", {})
        == refused(agreed_unit, UNITS, "cpu", {"governor": "performance"})
        == told
    )


@pytest.mark.parametrize("given", [None, {}, {"a.b": 1}])
def test_a_spec_without_a_host_section_manages_no_unit(given: Any) -> None:
    assert refused(agreed_unit, None, "sysctl", given) == (
        "The signed spec has no host section, so it manages no units. Sign a spec with a host section."
    )
    assert "manages no unit" in refused(agreed_section, None, given)


@pytest.mark.parametrize("value", [1.5, float("nan"), "\ud800", {1: 2}, b"x"])
def test_a_value_without_canonical_json_is_refused(value: Any) -> None:
    assert "a value that a signed spec cannot hold" in refused(agreed_unit, UNITS, "sysctl", {"a.b": value})


# -- the whole host


def test_a_section_gets_the_signed_units() -> None:
    assert agreed_section(UNITS, None) == UNITS
    assert agreed_section(UNITS, dict(reversed(UNITS.items()))) == UNITS
    assert agreed_section({}, {}) == {}


@pytest.mark.parametrize(
    ("given", "said"),
    [
        ({}, "but the options omit fabric-manager, sysctl"),
        ({"sysctl": UNITS["sysctl"]}, "but the options omit fabric-manager"),
        ({**UNITS, "cpu": {}}, "but the options also include cpu"),
    ],
)
def test_a_section_with_other_units_is_refused(given: Any, said: str) -> None:
    assert refused(agreed_section, UNITS, given) == f"The signed spec has fabric-manager, sysctl, {said}{ADVICE}"


def test_a_section_is_compared_with_an_empty_signed_section() -> None:
    assert (
        refused(agreed_section, {}, {"cpu": {}})
        == f"The signed spec has no units, but the options also include cpu{ADVICE}"
    )


def test_a_section_with_edited_settings_is_refused() -> None:
    given = {**UNITS, "fabric-manager": {"a": 1}}
    assert refused(agreed_section, UNITS, given) == (
        f"fabric-manager: a is 1 in the options but missing from the signed spec{ADVICE}"
    )
    assert refused(agreed_section, UNITS, {**UNITS, "sysctl": Refused("sysctl: no settings")}) == "sysctl: no settings"
    for value, said in (
        (True, "net.ipv4.ip_forward is True in"),
        ("1", "is '1' in the options"),
        (1.0, "does not allow the float 1.0"),
    ):
        given = {**UNITS, "sysctl": {**UNITS["sysctl"], "net.ipv4.ip_forward": value}}
        assert said in refused(agreed_section, UNITS, given)


# -- devices and the generation


ONE = {"allocation_id": "a", "binding": "cdi", "devices": ["gpu-0"]}


def test_the_signed_devices_are_returned() -> None:
    assert agreed_devices([ONE], None) == [ONE]
    assert agreed_devices([ONE], [{**ONE, "env": None, "limits": None}]) == [ONE]  # as Ansible fills what is not given
    assert agreed_devices([], []) == []


@pytest.mark.parametrize("given", [[], [ONE, ONE], [{**ONE, "env": ["A=1"]}], [{**ONE, "devices": ["gpu-1"]}]])
def test_other_devices_are_refused(given: Any) -> None:
    assert refused(agreed_devices, [ONE], given) == f"assignments differs from the devices in the signed spec{ADVICE}"


def test_the_order_of_assignments_must_match() -> None:
    two = {**ONE, "allocation_id": "b"}
    assert "assignments differ" in refused(agreed_devices, [ONE, two], [two, ONE])


@pytest.mark.parametrize("given", [None, [], [ONE]])
def test_a_spec_without_devices_manages_no_hold(given: Any) -> None:
    assert refused(agreed_devices, None, given) == (
        "The signed spec has no devices section, so it manages no holds. Sign a spec with devices."
    )


def test_the_generation_must_match() -> None:
    assert agreed_generation(7, None) == agreed_generation(7, 7) == 7
    for other in (6, 8, 0):
        assert refused(agreed_generation, 7, other) == (
            f"generation is {other} in the options but 7 in the signed spec{ADVICE}"
        )


def test_long_values_are_truncated_in_messages() -> None:
    assert len(describe_difference({"a.b": "x" * 10_000}, {"a.b": "y" * 10_000})) < 500
