# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A rollout finds out before the drain whether the package sources offer its driver."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.driver_source import require_target
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.request import check_driver
from tests.unit.fakes.asked import edit_asked
from tests.unit.fakes.driver_hosts import NEW, NEWER, OLD, converge_driver, running, shown
from tests.unit.fakes.driver_machine import STAMP
from tests.unit.fakes.package_sources import OTHER_FINGERPRINT, OTHER_KEY, UNREACHABLE
from tests.unit.units.nvidia_driver.test_companions import BUILD, COMPANIONS, TO_580, site
from tests.unit.units.nvidia_driver.test_source import SETTINGS, SOURCE, URL, VERSION, StockHost, converged

MISSING = {"version": "580.1.2"}
both_modes = pytest.mark.parametrize("check", [False, True])


def target(host, settings, check=False):
    """Return the version. Whatever the answer, only the index may have changed."""

    def state():
        return shown(host), {path: file for path, file in host.files.items() if check or path != STAMP}

    before, opened = state(), PredictedHost(host) if check else host
    try:
        return require_target(settings, opened, StateFiles(opened)).version
    finally:
        assert state() == before
        assert [opened.file(path) for path in (SOURCE, STAMP)] == [host.file(path) for path in (SOURCE, STAMP)]


@pytest.mark.slow
@both_modes
@pytest.mark.parametrize(("settings", "version"), [(TO_580, NEWER), ({"version": NEW}, NEW), ({"branch": "550"}, OLD)])
def test_a_busy_host_names_the_version_that_the_unit_then_installs(settings, version, check):
    host, idle = site(*COMPANIONS), site(*COMPANIONS)
    host.open_nodes(4242, "python3", "/dev/nvidia0", "/dev/nvidia-uvm")
    assert converge_driver(idle, settings).state == "converged"
    assert target(host, settings, check) == idle.running.split()[0] == version


@both_modes
def test_a_driver_that_no_source_offers_fails(check):
    with pytest.raises(StepFailed, match=rf"provides driver 580\.1\.2 .* Available versions: .*{NEWER}"):
        target(running(OLD, ""), MISSING, check)


@both_modes
@pytest.mark.parametrize("driver", [OLD, NEWER])
@pytest.mark.parametrize("service", COMPANIONS)
def test_a_missing_companion_fails_also_if_the_driver_is_installed(service, driver, check):
    host = site(service, driver=driver)
    host.repo[f"{service}-580"] = (NEW + BUILD,)
    with pytest.raises(StepFailed, match=f"must match driver {NEWER}"):
        target(host, TO_580, check)


def test_a_stale_index_decides_only_once_it_is_refreshed():
    host = running(OLD, "")
    del host.files[STAMP]
    assert target(host, MISSING, check=True) == ""
    assert target(host, TO_580, check=True) == NEWER
    with pytest.raises(StepFailed, match="No repository"):
        target(host, MISSING)
    assert STAMP in host.files


def test_an_installed_driver_needs_no_source():
    host = running(OLD, "")
    host.repo.clear()
    assert target(host, {"version": OLD}) == OLD


@pytest.mark.parametrize("is_fresh", [False, True])
def test_a_new_repository_is_tried_and_removed_again(is_fresh):
    host = StockHost()
    if is_fresh:
        host.put(STAMP, "")
    assert target(host, SETTINGS, check=True) == ""
    assert target(host, SETTINGS) == VERSION
    with pytest.raises(StepFailed, match="No repository"):
        target(host, {**SETTINGS, "branch": "590"})


@pytest.mark.needs_ansible
def test_the_repository_that_a_task_has_set_counts_for_the_sections_branch(monkeypatch):
    from tests.unit.lived_in.administrator import connect

    host = StockHost()
    connect(monkeypatch, host)
    units = {"nvidia-driver": {"repository": SETTINGS["repository"]}}
    edit_asked(host, units=units, writers={"units": {"nvidia-driver": {"task": []}}})

    assert check_driver(host, {"branch": SETTINGS["branch"]}, downloads=True)["version"] == VERSION


def test_a_repository_that_cannot_be_read_fails_and_does_not_stay():
    host = StockHost()
    host.refresh_error = UNREACHABLE
    with pytest.raises(StepFailed, match="Cannot read the NVIDIA driver repository"):
        target(host, SETTINGS)


def test_an_earlier_repository_comes_back_with_its_index():
    host = converged()
    moved = {"url": f"{URL}2", "key": OTHER_KEY, "fingerprint": OTHER_FINGERPRINT}
    for settings in ({"branch": "590", "repository": moved}, {"branch": "590"}):
        host.calls.clear()
        with pytest.raises(StepFailed, match="No repository"):
            target(host, settings)
        assert SOURCE in str(host.calls[-1])
        assert "update" in str(host.calls[-1])
