# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""bcd is not the only program that acts on a host's packages."""

from __future__ import annotations

import re

import pytest

from tests.unit.lived_in.installers import Installers
from tests.unit.lived_in.sections import on

pytestmark = on("workstation")
DROP_IN = "/etc/needrestart/conf.d/zz-bcd-nvidia.conf"


@pytest.fixture(autouse=True)
def installers(host, monkeypatch):
    return Installers(host, monkeypatch)


def held_driver(host):
    return {"nvidia-driver": {"branch": str(host.machine.branch), "hold": True}}


@pytest.mark.slow
def test_a_model_server_outlasts_a_driver_change_under_needrestart(host, admin):
    host.add_model_server()
    pid = host.pids["ollama"]
    units = {"nvidia-driver": {"branch": host.next_branch}}
    assert f"Write {DROP_IN}" in str(admin.converge(units, check=True, spare_driver=False))
    assert admin.converge(units, spare_driver=False)["reboot_required"]
    assert host.pids["ollama"] == pid
    assert host.exists(DROP_IN)

    host.boot()
    assert host.faults() == []
    assert DROP_IN not in str(admin.converge(units))


def test_a_hold_waits_for_another_installer(host, admin, installers):
    installers.lock_for(30)
    assert admin.converge(held_driver(host))["section"]["state"] == "CONVERGED"
    assert host.apt.held
    assert not host.exists(DROP_IN)


def test_a_run_after_a_long_installer_finishes_the_job(host, admin, installers):
    installers.lock_for(3600)
    started = host.clock()
    assert "pid 4242. Run again when it has finished." in admin.converge(held_driver(host))["section"]["message"]
    assert host.clock() - started < 700

    host.sleep(3600)
    assert admin.converge(held_driver(host))["section"]["state"] == "CONVERGED"


@pytest.mark.slow
def test_one_command_lifts_a_sites_hold_on_every_name_of_the_driver(host, admin):
    host.apt.held.update(name for name in host.apt.index if re.match(r"(lib)?nvidia-[^:]*$", name))
    units = {"nvidia-driver": {"branch": host.next_branch}}
    [unit] = admin.converge(units)["units"]
    assert host.faults() == []

    host.ask(tuple(unit["msg"].split("`")[1].split()))
    admin.finish(units, admin.converge(units))
    assert host.machine.loaded == host.next_version
