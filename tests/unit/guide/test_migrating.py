# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The steps of docs/migrating.md work on a host that the other roles have set up."""

from __future__ import annotations

import re

import pytest
import yaml

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.fleet import adopted
from tests.manual import commands
from tests.shown_output import assert_shown
from tests.tools.paths import TOP
from tests.unit.fakes.driver_archives import nvidia_repository
from tests.unit.guide.hosts import NewServer, RoleHost, pass_report
from tests.unit.lived_in.administrator import Administrator
from tests.unit.lived_in.host import NAME, LivedInHost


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


# The packages that each task installs. Those of ubuntu-drivers follow UbuntuDrivers/detect.py, for an archive whose
# newest production branch is 595 and that has no signed modules.
TASKS = {
    "`ubuntu-drivers install`, if it chooses 595": ("nvidia-driver-595-open",),
    "The same with `--gpgpu`": ("nvidia-headless-595-server-open", "nvidia-utils-595-server"),
    "`nvidia-driver-580`": ("nvidia-driver-580",),
    "`cuda-drivers-580`": ("cuda-drivers-580",),
    "`nvidia-open-580`": ("nvidia-open-580",),
    "The defaults on Ubuntu": RoleHost.CANONICAL,
}
ROWS = dict(re.findall(r"(?m)^\| (.+?) \| `(\{.*?\})`", (TOP / "docs/migrating.md").read_text(encoding="utf-8")))


def contents(host):
    """Return the installed packages that are more than dependencies or a pin."""
    return {name for name in host.apt.versions() if not re.match("nvidia-(driver|headless|open)|cuda-drivers", name)}


@pytest.mark.slow
@pytest.mark.parametrize("task", sorted({*TASKS, *ROWS}))
def test_a_row_installs_what_its_task_installs(monkeypatch, task):
    settings = yaml.safe_load(ROWS[task])
    by_task = LivedInHost({}, ["L40S"])
    by_task.move_in([TASKS[task]], nvidia_repository() if settings["packager"] == "nvidia" else ())

    ported = NewServer()
    admin, units = Administrator(ported, monkeypatch), {"nvidia-driver": settings}
    admin.finish(units, admin.converge(units))
    assert contents(ported) == contents(by_task)
    assert ported.machine.loaded == by_task.machine.loaded
    assert ported.machine.flavour == by_task.machine.flavour


def test_the_row_of_ubuntu_drivers_turns_modesetting_on(monkeypatch):
    host = RoleHost()
    Administrator(host, monkeypatch).converge({"kernel-modules": {"options": {"nvidia_drm": "modeset=1"}}})
    assert "options nvidia_drm modeset=1" in host.text("/etc/modprobe.d/bcd.conf")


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
