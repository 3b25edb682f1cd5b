# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A run's options are declared once, and no input sets its origin."""

from __future__ import annotations

from typing import NamedTuple, Optional

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.option_records import (
    argument_spec,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import (
    SectionOptions,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.program.request import result_of
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.helper_client.fields import request_fields
from tests.unit.converge.guarded import UNITS, GuardedHost


class Later(NamedTuple):
    patience: Optional[int] = None  # noqa: UP045
    gentle: bool = True
    hurry: bool = False


def test_a_declaration_gives_the_argument_spec():
    assert argument_spec(Later) == {
        "patience": {"type": "int"},
        "gentle": {"type": "bool", "default": True},
        "hurry": {"type": "bool", "default": False},
    }


def test_secrets_are_no_field_of_a_request():
    assert "secrets" not in request_fields(SectionOptions(secrets={"token": "abcdef.0123456789abcdef"}))


@pytest.mark.parametrize("claim", [{"unattended": True}, {"origin": "agent"}])
def test_no_request_passes_for_a_replay(monkeypatch, claim):
    host = GuardedHost(monkeypatch)
    host.section(units={unit: {"text": "x"} for unit in UNITS}, generation=10)
    host.devices("module", host.assignments(["a0"]), generation=10)

    older = {"generation": 9, **claim}
    assert (
        "older than generation 10" in result_of("host_section", {"units": {"sysctl": "absent"}, **older}, False)["msg"]
    )
    assert (
        "older than generation 10"
        in result_of("cdi_holds", {"assignments": [], "exclusive": True, **older}, False)["msg"]
    )
    assert "unknown field" in host.section("helper", units={}, **older)["msg"]
    assert "unknown field" in host.devices("helper", [], **older)["msg"]
    assert host.units() == dict.fromkeys(UNITS, "x")
    assert host.holds() == {"a0"}
