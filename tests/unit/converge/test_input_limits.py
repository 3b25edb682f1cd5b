# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Input past a limit is refused with a message that names the limit, and changes nothing."""

from __future__ import annotations

import io
import json
import sys
from functools import reduce

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge import session
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import host as machine
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.cli import main as cli
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Unreadable
from ansible_collections.bettercompute.bcd.plugins.module_utils.limits import limit_error
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes import holds, section, unit_module
from ansible_collections.bettercompute.bcd.plugins.module_utils.units import registry
from tests.unit.entry.cli.test_cli import unlocked
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.params import HOLDS_OPTIONS, SECTION_OPTIONS

MIB = 1024**2


def nested(levels, width=1):
    return reduce(lambda inner, _level: [inner] * width, range(levels - 1), 0)


EXCESSIVE = pytest.mark.parametrize(
    ("build", "limit"),
    [
        (lambda: nested(50_000), "more than 64 levels"),
        (lambda: nested(30, width=10), "more than 1,000,000 values"),  # as YAML aliases build it
        (lambda: 10**5000, "more than 40 digits"),
    ],
    ids=["deep", "many", "digits"],
)


@pytest.fixture
def host(monkeypatch):
    fake = FakeHost()
    monkeypatch.setattr(machine, "open_machine", lambda: fake)
    monkeypatch.setattr(session, "host_lock", unlocked)
    return fake


@pytest.mark.parametrize("value", [nested(64), [0] * 999_999, 10**40 - 1], ids=["deep", "many", "digits"])
def test_a_value_at_the_limit_passes_and_one_past_it_is_refused(value):
    assert limit_error(value) == ""
    assert limit_error(value + 1 if isinstance(value, int) else [value])


@EXCESSIVE
@pytest.mark.parametrize(
    ("unit", "key"), [("sysctl", "vm.swappiness"), ("kernel-modules", "load"), ("mig-layout", "gpus"), ("cpu", "x")]
)
def test_section_limits_are_enforced(host, unit, key, build, limit):
    result = section.section_result({**SECTION_OPTIONS, "units": {unit: {key: build()}}}, check_mode=False)
    assert limit in result["msg"]
    assert host.calls == []


@EXCESSIVE
def test_unit_module_limits_are_enforced(host, build, limit):
    params = {"state": "present", "values": {"vm.swappiness": build()}, "signed_spec": None, "max_disruption": "gpu"}
    result = unit_module.module_result("sysctl", registry.unit, params, check_mode=False)
    assert result["reason"] == "Refused"
    assert limit in result["msg"]
    assert host.calls == []


@EXCESSIVE
def test_assignment_limits_are_enforced(host, build, limit):
    assignment = {"allocation_id": "job", "devices": build()}
    result = holds.holds_result({**HOLDS_OPTIONS, "assignments": [assignment]}, check_mode=False)
    assert limit in result["msg"]
    assert host.calls == []


@pytest.mark.parametrize("source", ["/spec.json", "-"])
@pytest.mark.parametrize(("size", "status"), [(16 * MIB, 0), (16 * MIB + 1, 64)])
def test_the_spec_size_is_limited(host, monkeypatch, capsys, source, size, status):
    text = json.dumps({"host": {}}).ljust(size)
    host.put("/spec.json", text)
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(text.encode())))
    assert cli.main(["plan", "--spec", source]) == status
    assert ("exceeds the 16 MiB limit" in capsys.readouterr().err) == bool(status)


def test_an_endless_file_is_read_only_up_to_the_limit(monkeypatch):
    monkeypatch.setattr(machine, "MAX_FILE_BYTES", 2 * MIB)
    with pytest.raises(Unreadable, match="/dev/zero is larger than the limit of 2 MiB"):
        machine.Host().read("/dev/zero")
