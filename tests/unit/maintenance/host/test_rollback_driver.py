# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The driver of a rollback after Ubuntu has superseded the loaded one. tests/real/packages runs whole rollouts."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from tests.unit.fakes.driver_archives import R580_UPDATE, R595, nvidia_repository, ubuntu_archive
from tests.unit.lived_in.administrator import Administrator
from tests.unit.maintenance.host.test_downloads import set_phase
from tests.unit.units.nvidia_driver import test_successors

site = test_successors.site


@pytest.fixture
def host(site):
    return site(test_successors.HEADLESS, R580_UPDATE)


def offer(host, *packages):
    host.apt.index.clear()
    host.apt.offer(packages)


@pytest.mark.slow
@pytest.mark.parametrize("archive", [(R580_UPDATE, R595), (R580_UPDATE,)], ids=["ubuntus 595", "nvidias 595"])
def test_a_rollback_keeps_the_packager(host, monkeypatch, archive):
    offer(host, *ubuntu_archive(archive), *nvidia_repository())
    assert R580_UPDATE in set_phase(host, "applying", drained=True, check_source=True, new_driver=R595)["rollback_note"]
    Administrator(host, monkeypatch).converge({"nvidia-driver": {"branch": "595"}}, ignore_rollout=True)
    assert host.running == f"{R595} open"

    set_phase(host, "rolling_back")
    set_phase(host, "rolled_back")

    assert host.running == f"{R580_UPDATE} open"
    assert "nvidia-headless-580-server-open" in host.packages
    assert host.locked() == set()


@pytest.mark.parametrize("new_driver", [None, R580_UPDATE], ids=["exact check", "same branch"])
def test_no_rollback_is_promised_without_a_substitute(host, new_driver):
    offer(host, *ubuntu_archive([R580_UPDATE]))
    with pytest.raises(StepFailed, match="could not roll back"):
        set_phase(host, "draining", check_source=True, new_driver=new_driver)
