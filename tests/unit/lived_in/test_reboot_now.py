# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""`reboot_now` is true only if a reboot is safe and may help."""

from __future__ import annotations

import pytest

from tests.unit.guide.hosts import PERSISTENCED, NewServer
from tests.unit.lived_in.administrator import Administrator, printed
from tests.unit.lived_in.test_next_boot import ARGUMENT, lose_initramfs

DRIVER = {"nvidia-driver": {"branch": "595"}}
NO_HELP = "The last reboot did not help"


@pytest.fixture
def server():
    return NewServer()


@pytest.fixture
def owner(server, monkeypatch):
    return Administrator(server, monkeypatch)


def load_nouveau(server):
    server.put("/sys/module/nouveau/refcnt", "1\n")
    server.put("/sys/module/nouveau/initstate", "live\n")


def boot_with_nouveau(server):
    """The initramfs loads it despite the blacklist."""
    server.boot()
    server.services.stop(PERSISTENCED)
    server.machine.unload()
    server.sync()
    load_nouveau(server)


def test_it_stays_true_until_the_reboot(server, owner):
    assert owner.converge(ARGUMENT, check=True)["reboot_now"]
    assert owner.converge(ARGUMENT)["reboot_now"]
    assert owner.converge(ARGUMENT)["ansible_facts"]["bcd_converge_status"]["reboot_now"]
    server.boot()
    assert owner.converge(ARGUMENT)["reboot_now"] is False


def test_a_wait_that_survives_a_reboot_asks_for_no_other(server, owner):
    load_nouveau(server)
    assert owner.converge(DRIVER)["reboot_now"]
    boot_with_nouveau(server)

    for check in (True, False, False):
        result = owner.converge({"sysctl": {"vm.swappiness": 1}, **DRIVER}, check=check)
        assert result["reboot_required"]
        assert result["reboot_now"] is False
    assert NO_HELP in printed(result)
    assert "reboot the host yourself" in printed(result)

    assert owner.converge({**ARGUMENT, **DRIVER})["reboot_now"]  # for the other unit


def test_new_settings_get_another_reboot(server, owner):
    owner.converge(ARGUMENT)
    server.boot()
    assert owner.converge({"kernel-arguments": {"arguments": ["nosmt", "nokaslr"]}})["reboot_now"]


def test_a_wait_that_ended_and_returns_gets_another_reboot(server, owner):
    blacklist = {"kernel-modules": {"blacklist": ["nouveau"]}}
    load_nouveau(server)
    assert owner.converge(blacklist)["reboot_now"]
    for path in [path for path in server.files if path.startswith("/sys/module/nouveau")]:
        del server.files[path]
    server.boot()
    assert owner.converge(blacklist)["state"] == "converged"
    load_nouveau(server)
    assert owner.converge(blacklist)["reboot_now"]


def test_vfio_does_not_ask_for_a_reboot_while_the_firmware_has_the_iommu_off(server, owner):
    owner.converge({"iommu": {}})
    server.boot()
    for path in [path for path in (*server.files, *server.links) if "iommu" in path and path.startswith("/sys")]:
        server.files.pop(path, None)
        server.links.pop(path, None)
    result = owner.converge({"iommu": {}, "vfio": {"gpus": "all"}})
    assert [unit["reboot_required"] for unit in result["units"]] == [True, True]
    assert result["reboot_now"] is False


def test_a_broken_next_boot_forbids_it(server, owner):
    lose_initramfs(server)
    result = owner.converge(ARGUMENT)
    assert result["reboot_required"]
    assert result["reboot_now"] is False
    assert result["units"][0]["reboot_now"] is False
