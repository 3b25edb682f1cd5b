# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The toolkit's version through rollouts, rollbacks, adoption and patch day."""

from __future__ import annotations

import pytest

from tests.unit.converge.test_gather import gather_section
from tests.unit.fakes.driver_machine import STAMP
from tests.unit.lived_in.host import NAME, TOOLKIT
from tests.unit.lived_in.maintenance import assert_done, patch, snapshot
from tests.unit.lived_in.sections import CONTAINERS, apply, new_driver, on

pytestmark = [pytest.mark.slow, pytest.mark.sampled]
OLD, NEW = "1.18.1", "1.18.2"


def toolkit(**settings):
    return {"container-toolkit": {"cdiOnly": False, **settings}}


@pytest.fixture(autouse=True)
def new_release(host):
    host.apt.offer([TOOLKIT._replace(version=f"{NEW}-1")])


@on("docker")
def test_a_rollout_names_the_version_that_waits_for_containers(host, site, admin, capsys):
    apply(admin, toolkit(version=OLD))
    [unit] = admin.converge(toolkit(version=NEW))["units"]
    assert [wait["reason"] for wait in unit["pending"]] == ["Busy"]  # the packages reload systemd
    assert TOOLKIT.name in host.apt.held

    given = {"section": toolkit(version=NEW), "pause_containers": CONTAINERS}
    capsys.readouterr()
    host.remove(STAMP)  # each real pass refreshes the index
    site.run("rollout", check=True, **given)
    assert f"from {OLD} to {NEW}" in capsys.readouterr().out
    assert_done(site.run("rollout", **given))
    assert host.version_of(TOOLKIT.name) == NEW
    assert host.faults() == []
    assert gather_section(host)[0]["container-toolkit"]["version"] == NEW


@on("docker")
def test_a_new_version_pauses_only_the_containers_with_a_gpu(host, site, admin, capsys):
    apply(admin, toolkit(version=OLD))
    assert "Docker must restart" not in site.run("rollout", section=toolkit(version=NEW), check=True).printed
    capsys.readouterr()

    assert_done(site.run("rollout", section=toolkit(version=NEW)))

    assert "database" not in capsys.readouterr().out
    assert host.version_of(TOOLKIT.name) == NEW


@on("docker")
def test_a_rollout_refuses_a_missing_version_before_any_change(host, site, admin):
    apply(admin, toolkit())
    host.remove(STAMP)
    before = snapshot(host)

    run = site.run("rollout", section={**toolkit(version="1.99.0"), **new_driver(host)})

    assert "provides version 1.99.0" in run.stats["failed"][NAME]
    assert snapshot(host) == before
    assert_done(site.run("rollout", section=toolkit(version=NEW)))


@on("docker")
def test_a_waiting_version_is_locked_already(host, admin):
    apply(admin, toolkit())
    [unit] = admin.converge(toolkit(version=NEW))["units"]
    assert unit["pending"][0]["drainable"]
    assert TOOLKIT.name in host.apt.held
    assert not admin.converge(toolkit(version=NEW))["changed"]


@on("docker")
@pytest.mark.parametrize("settings", [{}, {"version": NEW}])
def test_the_spec_of_an_added_toolkit_follows_the_driver_back(host, site, settings):
    host.machine.cards[0].cuda = f"46@{host.next_version}"
    given = {"section": {**toolkit(**settings), **new_driver(host)}}
    assert site.run("rollout", **given).has_failed

    run = site.run("rollout", rollback=True, **given)

    assert run.stats["rolled_back"] == [NAME], run.summary
    assert host.version_of(TOOLKIT.name) == OLD
    assert host.faults() == []


@on("docker")
@pytest.mark.parametrize("earlier", [{}, {"hold": True}, {"version": OLD}])
def test_a_rollback_restores_the_version_and_the_locks(host, site, admin, earlier):
    apply(admin, toolkit(**earlier))
    host.machine.cards[0].cuda = f"46@{host.next_version}"
    given = {"section": {**toolkit(version=NEW), **new_driver(host)}, "pause_containers": CONTAINERS}
    assert site.run("rollout", **given).has_failed
    assert host.version_of(TOOLKIT.name) == NEW

    run = site.run("rollout", rollback=True, **given)
    assert run.stats["rolled_back"] == [NAME], run.summary
    assert host.version_of(TOOLKIT.name) == OLD
    assert (TOOLKIT.name in host.apt.held) == bool(earlier)
    assert host.faults() == []


@on("docker")
@pytest.mark.parametrize("version", [OLD, "1.99.0"])
def test_patch_day_passes_even_after_a_refused_version(host, site, admin, version):
    apply(admin, toolkit())
    admin.converge(toolkit(version=version))
    assert_done(patch(site)(pause_containers=CONTAINERS))
    assert host.version_of(TOOLKIT.name) == OLD
    assert host.faults() == []


@on("docker")
@pytest.mark.parametrize("settings", [{"version": "1.18"}, {"version": "latest"}, {"version": NEW, "hold": False}])
def test_invalid_settings_are_refused(admin, settings):
    [unit] = admin.converge(toolkit(**settings))["units"]
    assert unit["reason"] == "Refused"
