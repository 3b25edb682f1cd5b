# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Persistence mode is on or off as requested, whatever the daemon's unit files say, and disturbs no job."""

from __future__ import annotations

import copy
from functools import cache

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge import gather, summary
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.order import reconcile_units
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.units import registry
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.nvidia_driver.unit import UNIT
from tests.gpu.model import Fault
from tests.gpu.persistenced import DEBIAN, UBUNTU
from tests.unit.entry.helper import helped
from tests.unit.fakes.promises import (
    a_kill_loses_nothing,
    check_is_truthful,
    converge_unit,
    lines,
    second_pass_is_quiet,
)
from tests.unit.fakes.sick_host import KMSG, reset
from tests.unit.fakes.whole_host import WholeHost

DAEMON = "nvidia-persistenced.service"
ETC = "/etc/systemd/system"
PACKAGED = f"/usr/lib/systemd/system/{DAEMON}"
DROP_IN = f"{ETC}/{DAEMON}.d/10-bcd.conf"
LINK = f"{ETC}/multi-user.target.wants/{DAEMON}"
DRIVER = {"branch": "550"}
SECTION = {"nvidia-driver": DRIVER, "gpu-settings": {"powerLimitWatts": 500}}
OWN_COMMAND = "[Service]\nExecStart=\nExecStart=/usr/bin/nvidia-persistenced \\\n  --no-persistence-mode\n"


@cache
def _installed():
    host = WholeHost(switched=False)
    assert converge_unit(UNIT, host, DRIVER).state == "converged"
    assert modes(host) == [True, True]
    return host


def packaged(unit=UBUNTU):
    """Return a host whose driver a release has installed, after a boot. `unit` is the daemon's packaged file."""
    host = copy.deepcopy(_installed())
    del host.files[DROP_IN], host.files[PACKAGED], host.links[LINK]
    if unit == DEBIAN:
        host.services.add(DAEMON, unit, active=True)
    elif unit:
        host.services.add(DAEMON, unit)
    host.boot()
    host.services.start(DAEMON)  # Ubuntu's udev rule
    host.sync()
    host.calls.clear()
    return host


def modes(host):
    return [card.persistence for card in host.machine.cards]


def written(host):
    return sorted(path for path in (*host.files, *host.links) if path.startswith(ETC) and "persistence" in path)


def run_section(host, units=SECTION, max_disruption="none"):
    requests = summary.unit_requests(units, set())
    return reconcile_units(requests, registry.unit, host, StateFiles(host), max_disruption)


@pytest.mark.parametrize("unit", [UBUNTU, DEBIAN, None], ids=["ubuntu", "debian", "none"])
@pytest.mark.parametrize("on", [None, True, False])
def test_the_mode_is_set_and_survives_a_boot(unit, on):
    settings = DRIVER if on is None else {**DRIVER, "persistenceMode": on}
    check_is_truthful(UNIT, lambda: packaged(unit), settings)
    host = packaged(unit)
    assert converge_unit(UNIT, host, settings).state == "converged"
    assert modes(host) == [on is not False] * 2
    second_pass_is_quiet(UNIT, host, settings)
    host.boot()
    assert modes(host) == [on is not False] * 2


def test_the_drop_in_follows_the_package():
    host = packaged()
    converge_unit(UNIT, host, DRIVER)
    assert "\nExecStart=/usr/bin/nvidia-persistenced --user nvidia-persistenced --verbose\n" in host.text(DROP_IN)
    host.put(PACKAGED, DEBIAN)
    assert converge_unit(UNIT, host, DRIVER).state == "converged"
    assert written(host) == [LINK]


def hold(host):
    host.put("/etc/cdi/bcd-job.json", "{}")


def container(host):
    host.put("/run/systemd/transient/docker-1f2e.scope", "")


def process(host):
    host.machine.occupy(0)


@pytest.mark.parametrize("work", [hold, container, process])
def test_a_busy_host_is_neither_reloaded_nor_restarted(work):
    host = packaged()
    work(host)
    planned, outcomes = run_section(PredictedHost(host)), run_section(host)
    for name, outcome in outcomes.items():
        # A rollout drains for any disruption, and for a driver step that is not known yet.
        assert [step._replace(done=True) for step in planned[name].steps] == list(outcome.steps)
        assert outcome.state == "converged"
        assert {step.disruption for step in outcome.steps} == {"none"}
    assert {call.split()[1] for call in host.calls if call.startswith("systemctl")} == {"enable"}
    assert [(card.persistence, card.power) for card in host.machine.cards] == [(True, 500)] * 2
    assert not any(outcome.changed for outcome in run_section(host).values())
    host.boot()
    assert [(card.persistence, card.power) for card in host.machine.cards] == [(True, 500)] * 2


def test_systemd_is_reloaded_once_the_host_is_idle():
    host = packaged()
    process(host)
    converge_unit(UNIT, host, DRIVER)
    host.machine.free(0)
    assert lines(converge_unit(UNIT, host, DRIVER)) == ["Reload systemd's unit files (daemon-reload)"]
    host.play(("systemctl", "restart", DAEMON))
    assert modes(host) == [True, True]


@pytest.mark.parametrize("units", [SECTION, {"gpu-settings": SECTION["gpu-settings"]}], ids=["driver", "alone"])
def test_a_reset_keeps_mode_and_limit_while_the_daemon_has_its_old_options(units, monkeypatch):
    host = helped.stand_in(monkeypatch, packaged())
    host.put(KMSG, "")
    container(host)
    run_section(host, units)
    assert reset("0")["state"] == "converged"
    assert [(card.persistence, card.power) for card in host.machine.cards] == [(True, 500)] * 2


def test_a_reset_does_not_turn_the_mode_on(monkeypatch):
    host = helped.stand_in(monkeypatch, packaged())
    host.put(KMSG, "")
    assert reset("0")["state"] == "converged"
    assert modes(host) == [False, False]


def test_a_mig_change_that_stops_the_daemon_keeps_the_mode():
    host = packaged()
    for card in host.machine.cards:
        card.product = "A100-80GB"
    container(host)
    converge_unit(UNIT, host, DRIVER)
    assert converge_unit(registry.unit("mig-layout"), host, {"layout": "all-1g.10gb"}).state == "converged"
    assert f"systemctl stop {DAEMON}" in host.calls
    assert modes(host) == [True, True]


@pytest.mark.parametrize("is_loaded", [True, False])
def test_a_driver_reload_keeps_mode_and_limit(is_loaded):
    host = packaged()
    if not is_loaded:
        container(host)
    run_section(host)
    host.machine.loaded = "550.144.03"
    outcomes = run_section(host, max_disruption="gpu")
    assert {outcome.state for outcome in outcomes.values()} == {"converged"}
    assert "rmmod nvidia" in host.calls
    assert [(card.persistence, card.power) for card in host.machine.cards] == [(True, 500)] * 2
    assert host.services.state[DAEMON] == "active"


def mask(host):
    host.links[f"{ETC}/{DAEMON}"] = "/dev/null"
    host.services.stop(DAEMON)


def own_drop_in(host):
    host.put(f"{ETC}/{DAEMON}.d/05-site.conf", OWN_COMMAND)


def own_unit(host):
    host.put(f"{ETC}/{DAEMON}", UBUNTU)


@pytest.mark.parametrize("decision", [mask, own_drop_in, own_unit])
def test_the_decision_of_a_site_stands_unless_a_setting_overrides_it(decision):
    host = packaged()
    decision(host)
    before = written(host)
    outcome = converge_unit(UNIT, host, DRIVER)
    assert outcome.state == "converged"
    assert outcome.steps == ()
    assert len(outcome.notes) == 1
    assert modes(host) == [False, False]
    assert converge_unit(UNIT, host, {**DRIVER, "persistenceMode": True}).state == "converged"
    host.boot()
    assert modes(host) == [True, True]
    assert host.text(DROP_IN) is None
    converge_unit(UNIT, host, DRIVER)
    assert written(host) == before


def test_a_site_that_has_corrected_the_command_keeps_it():
    host = packaged()
    host.put(f"{ETC}/{DAEMON}.d/05-site.conf", OWN_COMMAND.replace("--no-persistence-mode", "--user site"))
    assert converge_unit(UNIT, host, DRIVER).state == "converged"
    assert modes(host) == [True, True]
    assert "ExecStart" not in host.text(DROP_IN)


def test_turning_the_mode_off_is_a_disruption_that_a_limit_does_not_undo():
    host = packaged(DEBIAN)
    units = {**SECTION, "nvidia-driver": {**DRIVER, "persistenceMode": False}}
    assert {wait.reason for wait in run_section(host, units)["nvidia-driver"].pending} == {"HeldBack"}
    host.machine.occupy(0)
    host.machine.occupy(1, 4243)
    [wait] = run_section(host, units, "gpu")["gpu-settings"].pending
    assert "Persistence mode is off on GPU(s) 0, 1" in wait.message
    assert wait.in_spec == "converged"
    host.boot()
    assert modes(host) == [False, False]

    assert "Set persistenceMode: true" in wait.message
    units["nvidia-driver"]["persistenceMode"] = True
    assert run_section(host, units, "gpu")["gpu-settings"].state == "converged"


def test_the_mode_is_read_back():
    host = packaged()
    host.machine.faults.append(Fault("-pm 1", do="lie"))
    assert "had no effect" in converge_unit(UNIT, host, DRIVER).failure.message


def test_a_lost_gpu_does_not_fail_the_driver():
    host = packaged()
    host.machine.cards[0].dead = "handle"
    assert converge_unit(UNIT, host, DRIVER).state == "converged"
    assert modes(host) == [False, True]


@pytest.mark.slow
@pytest.mark.parametrize("unit", [UBUNTU, None], ids=["ubuntu", "none"])
def test_kills_and_removal(unit):
    def converged():
        host = packaged(unit)
        converge_unit(UNIT, host, DRIVER)
        host.calls.clear()
        return host

    a_kill_loses_nothing(UNIT, lambda: packaged(unit), DRIVER, lambda host: (modes(host), written(host)))
    a_kill_loses_nothing(UNIT, converged, None, written)
    host = converged()
    assert converge_unit(UNIT, host, None).state == "converged"
    assert written(host) == []
    assert modes(host) == [True, True]
    assert not [call for call in host.calls if call.startswith("systemctl")]


def test_a_link_of_the_site_outlives_the_unit():
    host = packaged()
    host.links[LINK] = PACKAGED
    converge_unit(UNIT, host, DRIVER)
    converge_unit(UNIT, host, None)
    assert written(host) == [LINK]


@pytest.mark.parametrize("unit", [UBUNTU, None], ids=["ubuntu", "none"])
def test_a_host_without_the_mode_can_be_adopted(unit):
    host = packaged(unit)
    host.machine.occupy(0)
    host.machine.cards[0].power = 400.0
    adopted = {
        name: gather.choose(it, host, gather.propose(it, host, None), None)[0]
        for name, it in zip(SECTION, map(registry.unit, SECTION))
    }
    assert adopted["nvidia-driver"]["branch"] == "550"
    assert adopted["gpu-settings"]["gpus"][0]["powerLimitWatts"] == 400
