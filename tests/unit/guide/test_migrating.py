# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The steps of docs/migrating.md work on a host that the other roles have set up."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.fleet import adopted
from tests.manual import commands
from tests.shown_output import assert_shown
from tests.unit.guide.hosts import RoleHost, pass_report
from tests.unit.lived_in.administrator import Administrator
from tests.unit.lived_in.host import NAME


def adopt(admin):
    """Return the text of bcd-adopted.yml."""
    return adopted.render(adopted.group_hosts({NAME: adopted.section_of(NAME, admin.module("_gather"))}))


def converge(admin, units):
    result = admin.converge(units)
    assert result["section"]["state"] == "CONVERGED", pass_report(result)


@pytest.mark.slow
@pytest.mark.parametrize("packages", [RoleHost.CANONICAL, RoleHost.CUDA_REPOSITORY], ids=["canonical", "cuda"])
def test_the_driver_stays_and_can_be_changed_later(monkeypatch, packages):
    host = RoleHost(packages)
    admin, installed = Administrator(host, monkeypatch), host.apt.versions()
    units = adopted.parse(adopt(admin))[NAME]
    converge(admin, units)

    [(_rm, _force, *paths)] = commands("migrating", "rm")
    for path in paths:
        del host.files[path]
    converge(admin, units)
    host.boot()
    assert host.apt.versions() == installed
    assert host.machine.cards[0].persistence
    assert "options nvidia NVreg_DeviceFileMode=438" in host.text("/etc/modprobe.d/bcd.conf")

    units["nvidia-driver"]["branch"] = "595"
    admin.finish(units, admin.converge(units))
    assert host.machine.branch == 595
    assert host.machine.flavour == "proprietary"


def test_a_changed_sysctl_waits_until_the_old_line_is_deleted(monkeypatch):
    host = RoleHost()
    admin = Administrator(host, monkeypatch)
    inventory = adopt(admin)
    assert_shown("adopted-inventory", inventory.partition("---\n")[2])
    units = adopted.parse(inventory)[NAME]
    converge(admin, units)

    units["sysctl"]["vm.swappiness"] = 1
    report = " ".join(pass_report(admin.converge(units)).split())
    assert "Remove the setting from /etc/sysctl.d/99-sysctl.conf." in report

    host.put("/etc/sysctl.conf", host.text("/etc/sysctl.conf").replace("vm.swappiness=10\n", ""))
    converge(admin, units)
