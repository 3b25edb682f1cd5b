# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What root takes off a list in config.toml is not used by any replay, and nothing is removed for it."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import Origin, SingleUnitRequest
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.root_lists import (
    RefuseRevoked,
    allowed_signing_key,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.agent import service as agent
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.reapply import reapply
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.rollout_state import set_state
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.single_unit import unit_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.status import status_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.units import registry
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.container_toolkit.config import OUTPUT as SPEC
from tests.unit.converge.devices.test_holds import PEM
from tests.unit.entry.helper.helped import CONFIG, DEVICES, SECTION, UNIT, ask, stand_in
from tests.unit.entry.helper.test_sources import DRIVER, allow
from tests.unit.fakes.asked import read_asked
from tests.unit.fakes.hold_host import assign, hold_host, uuids
from tests.unit.fakes.package_sources import FINGERPRINT, UNREACHABLE
from tests.unit.fakes.promises import converge_unit
from tests.unit.fakes.sick_host import KMSG, reset
from tests.unit.fakes.whole_host import UNITS, WholeHost
from tests.unit.units.nvidia_driver.test_source import MIRROR, SETTINGS, SOURCE, URL, StockHost, apt_files

ENTRY, REVOKED = f"{URL}#{FINGERPRINT}", "is no longer in [packages] allowed_sources"
TOOLKIT = "container-toolkit"


def run_agent(host):
    lines = []
    agent.reapply(host, StateFiles(host), lines.append)
    return lines


def set_rollout(host, state, **more):
    params = dict.fromkeys(("drained", "check_source", "remove_units"), False)
    params.update(state=state, reason="", signed_spec=None, max_disruption="gpu", **more)
    return set_state(params, host, StateFiles(host))


def roll_back(host):
    set_rollout(host, "applying")
    return set_rollout(host, "rolling_back")


def after_reboot(host):
    return reapply([DRIVER], "gpu", host, StateFiles(host))


def as_root(host):
    return unit_result(DRIVER, registry.unit, SingleUnitRequest(SETTINGS), False)


def changes(host):
    return [call for call in host.calls if not call.startswith("write /var/lib/bcd-hostconfig/")]


def lose_source(host):
    del host.files[SOURCE]
    host.repo.clear()
    host.calls.clear()


@pytest.fixture
def host(monkeypatch):
    found = stand_in(monkeypatch, StockHost())
    allow(found, ENTRY)
    assert ask(SECTION, units={DRIVER: SETTINGS})["section"]["state"] == "CONVERGED"
    return found


@pytest.mark.parametrize("replay", [run_agent, after_reboot, roll_back])
@pytest.mark.parametrize(
    "config", ["", '[packages]\nallowed_sources = "vendor"\n', "[packages]\nallowed_sources = 1\n"]
)
def test_no_replay_uses_a_revoked_source_or_removes_anything(host, replay, config):
    host.put(CONFIG, config)
    files_before = apt_files(host)
    applied_before = StateFiles(host).applied()
    host.calls.clear()
    assert REVOKED in json.dumps(replay(host))
    assert changes(host) == []
    assert apt_files(host) == files_before
    assert StateFiles(host).applied() == applied_before
    lose_source(host)
    replay(host)
    assert changes(host) == []
    allow(host, ENTRY)
    replay(host)
    assert host.exists(SOURCE)


def test_a_rollout_learns_before_the_drain_that_it_cannot_go_back(host):
    allow(host)
    with pytest.raises(Refused, match="could not roll back"):
        set_rollout(host, "draining", check_source=True)


def test_only_root_can_use_the_source_again_without_an_entry(host):
    allow(host)
    assert ask(UNIT, unit=DRIVER, settings=SETTINGS)["reason"] == "Refused"
    assert REVOKED in json.dumps(run_agent(host))
    assert as_root(host)["state"] == "converged"
    lose_source(host)
    run_agent(host)
    assert host.exists(SOURCE)


def test_input_from_an_earlier_release_is_bound_from_the_first_pass_on(host):
    path = "/var/lib/bcd-hostconfig/asked.json"
    host.put(path, json.dumps({key: value for key, value in json.loads(host.text(path)).items() if key != "listed"}))
    assert REVOKED not in json.dumps(run_agent(host))
    allow(host)
    assert REVOKED in json.dumps(run_agent(host))


@pytest.mark.slow
@pytest.mark.parametrize("has_helper", [True, False])
def test_a_source_that_left_the_list_before_the_upgrade_needs_root_if_the_helper_may_have_named_it(host, has_helper):
    path = "/var/lib/bcd-hostconfig/asked.json"
    host.put(path, json.dumps({key: value for key, value in json.loads(host.text(path)).items() if key != "listed"}))
    if has_helper:
        host.put("/etc/systemd/system/bcd-helper.socket", "[Socket]\n")
    allow(host)
    assert ("did not record who" in json.dumps(status_result())) == has_helper
    lose_source(host)
    assert ("did not record who" in json.dumps(run_agent(host))) == has_helper
    assert host.exists(SOURCE) == (not has_helper)
    as_root(host)
    lose_source(host)
    run_agent(host)
    assert host.exists(SOURCE)


@pytest.mark.slow
def test_the_toolkit_keeps_its_cdi_spec_current_without_its_source(monkeypatch):
    host = stand_in(monkeypatch, WholeHost(fresh=True, switched=False))
    host.put(KMSG, "")
    allow(host, "vendor")
    units = {DRIVER: UNITS[DRIVER], "mig-layout": UNITS["mig-layout"], TOOLKIT: {"repository": "vendor"}}
    assert ask(SECTION, units=units)["section"]["state"] == "CONVERGED"
    allow(host)
    for repair, expected in ((run_agent, REVOKED), (lambda _host: reset(0), '"state": "converged"')):
        del host.files[SPEC]
        host.calls.clear()
        assert expected in json.dumps(repair(host))
        assert host.exists(SPEC)
        assert [call for call in host.calls if "apt-get" in call] == []


@pytest.mark.parametrize("key", [None, "/etc/bcd/new.key"])
def test_the_agent_follows_the_configured_signing_key(monkeypatch, key):
    host = stand_in(monkeypatch, hold_host())
    for path in ("/etc/bcd/old.key", "/etc/bcd/new.key"):
        host.write(path, PEM, 0o600)
    host.put(CONFIG, 'signing_key = "/etc/bcd/old.key"\n')
    held = ask(DEVICES, assignments=[assign("job", uuids(host)[0])], signing_key="/etc/bcd/old.key", node_id="n")
    assert held["bound"] == ["job"]
    host.put(CONFIG, "")
    assert run_agent(host)[0] == "devices CONVERGED"
    host.put(CONFIG, f'signing_key = "{key}"\n' if key else "")
    records = StateFiles(host)
    assert allowed_signing_key(read_asked(host)["devices"]["signing_key"], host, records) == key


@pytest.mark.parametrize(("unit", "settings"), [(DRIVER, SETTINGS), (TOOLKIT, {"repository": MIRROR})])
def test_a_replay_that_tolerates_a_revoked_source_installs_nothing_from_it(monkeypatch, unit, settings):
    host = stand_in(monkeypatch, StockHost())
    allow(host, ENTRY)
    host.refresh_error = UNREACHABLE
    assert ask(SECTION, units={unit: settings})["section"]["state"] == "PROGRESSING"
    allow(host)
    host.refresh_error = ""
    host.calls.clear()
    hook = RefuseRevoked(registry.unit(unit), host, StateFiles(host), Origin.ROLLOUT, fails=False)

    outcome = converge_unit(registry.unit(unit).with_hook(hook), host, settings)

    assert changes(host) == []
    assert REVOKED in outcome.failure.message
