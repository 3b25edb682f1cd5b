# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The helper, and the agent after it, set only the built-in arguments and those that root has listed."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import SingleUnitRequest
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.reapply import reapply
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.single_unit import unit_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.units import registry
from tests.unit.converge.test_root_lists import run_agent
from tests.unit.entry.helper.helped import CONFIG, SECTION, UNIT, ask, stand_in
from tests.unit.fakes.boot_machines import machine, next_line, reboot

NAME, DROP_IN = "kernel-arguments", "/etc/default/grub.d/90-bcd-kernel-arguments.cfg"
ACS = "pci=disable_acs_redir=1:0.0;2:0.0"


@pytest.fixture
def host(monkeypatch):
    return stand_in(monkeypatch, machine("grub"))


def allow(host, entries):
    host.put(CONFIG, f"[kernel]\nallowed_arguments = {json.dumps(entries)}\n")


@pytest.mark.parametrize(
    ("entries", "arguments", "is_allowed"),
    [
        ([], ["numa-balancing=disable", "tsc=reliable"], True),
        ([], ["tsc=reliable", "lockdown=none"], False),
        ([], ["iommu=off"], False),
        ([], ["modules_load=tun"], False),
        (["iommu=pt"], ["iommu=off"], False),
        (["iommu=off"], ["iommu=off"], True),
        (1, ["lockdown=none"], False),
        ("console, init-on-alloc=0", ["console=tty0", "console=ttyS0,9600", "init_on_alloc=0"], True),
        (["mitigations=auto"], ["mitigations=off"], False),
        (["pci"], ["pcie_ports=native"], False),
        (["pci=disable_acs_redir"], [ACS], True),
        (["pci=disable_acs_redir"], [f"{ACS},nomsi"], False),
        (["pci=disable_acs_redir"], ["pci=nomsi", ACS], False),
    ],
)
def test_the_helper_takes_only_listed_arguments(host, entries, arguments, is_allowed):
    allow(host, entries)
    settings = {"arguments": arguments}
    for result in (ask(UNIT, unit=NAME, settings=settings), ask(SECTION, units={NAME: settings})["units"][0]):
        assert result["reboot_required"] is is_allowed
        assert is_allowed or (result["refused_by_config"] and "[kernel] allowed_arguments" in result["msg"])
    run_agent(host)
    assert host.exists(DROP_IN) is is_allowed


def test_the_agent_stops_when_root_takes_an_entry_off_until_root_names_it(host):
    allow(host, ["pci"])
    ask(SECTION, units={NAME: {"arguments": [ACS]}})
    del host.files[DROP_IN]
    run_agent(host)
    assert host.files.pop(DROP_IN)

    allow(host, [])
    assert "[kernel] allowed_arguments" in " ".join(run_agent(host))
    assert not host.exists(DROP_IN)

    assert unit_result(NAME, registry.unit, SingleUnitRequest({"arguments": [ACS]}), False)["reboot_required"]
    del host.files[DROP_IN]
    run_agent(host)
    assert host.exists(DROP_IN)
    assert ask(SECTION, units={NAME: "absent"})["removed"] == [NAME]


def test_a_reboot_finds_its_reason_and_completes_the_unit(host):
    for units in ({NAME: {"arguments": ["tsc=reliable"]}}, {}):
        assert ask(SECTION, units=units or {NAME: "absent"})["reboot_required"]
        run_agent(host)
        assert list(StateFiles(host).reboot_reasons()) == [NAME]
        reboot(host, f"boot-{len(units)}")
        assert [it["state"] for it in reapply([NAME], "gpu", host, StateFiles(host))] == ["converged"] * len(units)
        assert ask(SECTION, units=units, known=[NAME], plans=True)["section"]["state"] == "CONVERGED"
        assert ("tsc=reliable" in next_line(host)) is bool(units)


def share_as_root(argument, **options):
    request = SingleUnitRequest({"arguments": [argument]}, exclusive=False, **options)
    return unit_result(NAME, registry.unit, request, False)


@pytest.mark.parametrize("remove", [False, True])
def test_merging_a_revoked_argument_does_not_count_as_naming_it(host, remove):
    allow(host, ["pci"])
    ask(UNIT, unit=NAME, settings={"arguments": [ACS]}, exclusive=False)
    allow(host, [])
    assert "An earlier run set it" in share_as_root("tsc=reliable")["msg"]
    assert "[kernel] allowed_arguments" in " ".join(run_agent(host))
    assert ask(SECTION, units={NAME: {"arguments": ["tsc=reliable"]}})["units"][0]["refused_by_config"]
    share_as_root(ACS, remove=remove)
    assert share_as_root("tsc=reliable")["reboot_required"]


def test_the_helper_works_beside_an_unlisted_argument_of_root(host):
    share_as_root("mitigations=off")
    assert ask(SECTION, units={NAME: {"arguments": ["tsc=reliable"]}})["reboot_required"]
    unlisted = {"arguments": ["lockdown=none"]}
    assert ask(SECTION, units={NAME: unlisted})["units"][0]["refused_by_config"]
    assert ask(UNIT, unit=NAME, settings=unlisted, exclusive=False)["refused_by_config"]
    run_agent(host)
    assert {"tsc=reliable", "mitigations=off"} <= set(next_line(host).split())
    assert "lockdown" not in next_line(host)
