# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Without cdiOnly, the toolkit's policy stays, except for bcd's device plugin and through the helper."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.applied import _check_toolkit
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.gather import choose, propose
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import SectionOptions
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.section import run_section
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.container_toolkit.unit import UNIT
from tests.unit.converge.test_root_lists import run_agent
from tests.unit.entry.helper import helped
from tests.unit.fakes.container_host import PACKAGED, RUNTIME
from tests.unit.fakes.promises import converge_unit, second_pass_is_quiet
from tests.unit.units.container_toolkit.docker_hosts import CLOSED, OPEN, create_container, docker_host
from tests.unit.units.container_toolkit.test_cdi_only import is_open

PLUGIN = "/etc/systemd/system/bcd-device-plugin.service"
ASKED = "/var/lib/bcd-hostconfig/asked.json"
CONSENT = "[containers]\nallow_non_cdi = true\n"


@pytest.mark.parametrize("has_container", [False, True])
def test_docker_run_gpus_keeps_working(has_container):
    host = docker_host()
    if has_container:
        create_container(host)
    done = converge_unit(UNIT, host, {})
    assert done.state == "converged"
    assert done.warnings == ()
    assert host.text(RUNTIME) == PACKAGED


def test_a_host_that_has_only_cdi_keeps_that():
    converge_unit(UNIT, host := docker_host(), CLOSED)
    done = converge_unit(UNIT, host, {})
    assert not done.changed
    assert done.warnings == ()
    assert not is_open(host)


@pytest.mark.parametrize(("settings", "stays_open"), [({}, False), (OPEN, True), ({"cdi": False}, True)])
def test_the_run_after_the_device_plugins_installation_allows_only_cdi(settings, stays_open):
    converge_unit(UNIT, host := docker_host(), settings)
    host.put(PLUGIN, "[Service]\n")
    assert converge_unit(UNIT, host, settings).state == "converged"
    assert is_open(host) == stays_open
    second_pass_is_quiet(UNIT, host, settings)


def test_the_device_plugin_takes_no_gpu_from_a_container():
    create_container(host := docker_host())
    host.put(PLUGIN, "[Service]\n")
    [wait] = converge_unit(UNIT, host, {}).pending
    assert "Docker container llm" in wait.message
    assert "bcd's device plugin" in wait.message
    assert is_open(host)


def test_a_restore_does_not_begin_the_change_for_the_device_plugin():
    host = docker_host()
    host.put(PLUGIN, "[Service]\n")
    assert converge_unit(UNIT._replace(check=_check_toolkit), host, {}).state == "converged"
    assert is_open(host)


@pytest.mark.parametrize("config", ["", CONSENT])
@pytest.mark.parametrize(
    ("operation", "fields"),
    [(helped.UNIT, {"unit": UNIT.name, "settings": {}}), (helped.SECTION, {"units": {UNIT.name: {}}})],
)
def test_the_helper_and_its_agent_allow_only_cdi_unless_root_consents(monkeypatch, config, operation, fields):
    host = helped.stand_in(monkeypatch, docker_host())
    host.put(helped.CONFIG, config)
    helped.ask(operation, **fields)
    assert is_open(host) == (config == CONSENT)
    host.put(RUNTIME, PACKAGED)
    run_agent(host)
    assert is_open(host) == (config == CONSENT)


@pytest.mark.parametrize("settings", [{}, {"cdi": True}, {"cdi": "yes", "cdi_only": None}, None], ids=str)
def test_a_fleet_config_allows_only_cdi(monkeypatch, settings):
    host = helped.stand_in(monkeypatch, docker_host())
    run_section(SectionOptions(units={UNIT.name: settings}, writer="fleet"), False)
    assert not is_open(host)


@pytest.mark.parametrize("settings", [{"cdi_only": False}, {"cdiOnly": "no"}, {"cdi": "no"}], ids=str)
def test_a_fleet_config_can_keep_the_variable_in_any_spelling(monkeypatch, settings):
    host = helped.stand_in(monkeypatch, docker_host())
    result = run_section(SectionOptions(units={UNIT.name: settings}, writer="fleet"), False)
    assert result["state"] == "converged"
    assert is_open(host)


@pytest.mark.parametrize("settings", ["{}", '{"cdi": true}'])
def test_a_nodespec_and_its_agent_allow_only_cdi(monkeypatch, settings):
    host = helped.stand_in(monkeypatch, docker_host())
    units = [{"unit": UNIT.name, "settings": settings}]
    run_section(SectionOptions(wire_units=units, node_spec="given", generation=1), False)
    assert not is_open(host)
    host.put(RUNTIME, PACKAGED)
    run_agent(host)
    assert not is_open(host)


def test_the_agent_keeps_only_cdi_for_the_input_of_an_earlier_release(monkeypatch):
    host = helped.stand_in(monkeypatch, docker_host())
    run_section(SectionOptions(units={UNIT.name: {}}), False)
    asked = json.loads(host.text(ASKED))
    del asked["writers"]
    host.put(ASKED, json.dumps({**asked, "version": 1}))
    run_agent(host)
    assert not is_open(host)

    assert not run_section(SectionOptions(units={UNIT.name: {}}, writer="inventory"), False)["changed"]
    assert not is_open(host)


@pytest.mark.parametrize(
    ("first", "second", "stays_open"),
    [
        (CLOSED, {"runtimes": ["docker"]}, False),
        (CLOSED, {"cdi": False}, False),
        ({"cdi": False}, CLOSED, False),
        ({"forceCdiOnly": True}, OPEN, True),
        (OPEN, {"forceCdiOnly": True}, False),
    ],
    ids=str,
)
def test_a_second_task_keeps_or_replaces_the_policy_of_the_first(monkeypatch, first, second, stays_open):
    host = helped.stand_in(monkeypatch, docker_host())
    for settings in (first, second):
        assert run_section(SectionOptions(units={UNIT.name: settings}), False)["state"] == "converged"
    assert is_open(host) == stays_open


def test_roots_own_run_keeps_the_policy_on_a_host_with_the_helper(monkeypatch):
    create_container(host := helped.stand_in(monkeypatch, docker_host()))
    [wait] = helped.ask(helped.UNIT, unit=UNIT.name, settings={})["pending"]
    assert "bcd_config_allow_non_cdi: true" in wait["message"]
    run_section(SectionOptions(units={UNIT.name: {}}), False)
    host.remove("/var/lib/docker/containers/77aa/config.v2.json")
    run_agent(host)
    helped.ask(helped.SECTION, units={"sysctl": {}}, keep_units=True)
    assert is_open(host)


@pytest.mark.parametrize("applied", [None, {}])
def test_a_host_that_has_only_cdi_is_gathered_with_it(applied):
    converge_unit(UNIT, host := docker_host(), CLOSED)
    settings, _notes = choose(UNIT, host, propose(UNIT, host, applied), applied)
    assert settings["cdiOnly"] is True
