# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""NVIDIA's driver accepts tools of any later branch, so apt installs the newest. No pinning package keeps them back."""

from __future__ import annotations

import pytest

from tests.real.packages import test_auto_branch
from tests.real.packages.hosts import STAMP, converge
from tests.real.packages.site_repository import install
from tests.real.packages.test_auto_branch import Site, publish
from tests.real.packages.test_patch_updates import patch
from tests.unit.fakes.driver_archives import R580, R595, nvidia_driver

pytestmark = pytest.mark.matrix
libraries_follow_updates = test_auto_branch.libraries_follow_updates
R535, R535_UPDATE = "535.261.03", "535.274.02"


def offer(site, *versions):
    publish(site.manager, [it for version in versions for it in nvidia_driver(version) if "pinning" not in it.name])
    site.host.files.pop(STAMP, None)


@pytest.mark.parametrize("hold", [{}, {"hold": True}], ids=["unlocked", "locked"])
@pytest.mark.parametrize(("driver", "update"), [(R535, R535_UPDATE), (R580, "580.105.08")])
def test_a_patch_leaves_a_newer_nvidia_modprobe(tmp_path, monkeypatch, driver, update, hold):
    site = Site(tmp_path / "manager", "nvidia", monkeypatch)
    host = site.host
    offer(site, driver, R595)
    install(host, f"nvidia-driver-{driver[:3]}-open")
    host.boot()
    settings = {"branch": driver[:3], **hold}
    converge(host, settings)
    modprobe = ("nvidia-modprobe", f"{R595}-1ubuntu1")
    assert modprobe in site.manager.installed()

    assert patch(host)["changes"] == []

    offer(site, update)
    assert patch(host)["versions"]["driver"] == update
    host.boot()
    converge(host, settings)
    assert modprobe in site.manager.installed()
    assert patch(host)["changes"] == []
