# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the administrator's own package commands do to a converged host, with the real package managers."""

from __future__ import annotations

import pytest

from tests.real.packages import test_stock_images
from tests.real.packages.hosts import administer
from tests.real.packages.stock_archives import EARLY_595, LATE_595
from tests.real.packages.test_kernel_updates import converge_all
from tests.real.packages.test_stock_images import driver_versions, example

stock = test_stock_images.stock
pytestmark = pytest.mark.matrix


@pytest.mark.parametrize(("name", "program"), [("ubuntu", "apt-get"), ("debian", "apt-get"), ("rocky", "dnf")])
def test_autoremove_takes_nothing_that_the_units_need(stock, name, program):
    host = stock(name)
    units = example(name)
    del units["nvidia-driver"]["hold"]
    converge_all(host, units)
    before = host.real.installed()
    administer(host, f"{program} -y autoremove")
    assert host.real.installed() == before


@pytest.mark.parametrize("follows_advice", [False, True])
def test_an_update_moves_an_unlocked_driver_away_from_fabric_manager(stock, follows_advice):
    host = stock("debian")
    driver = example("debian")["nvidia-driver"]
    del driver["hold"]
    units = {"nvidia-driver": driver, "fabric-manager": {}}
    converge_all(host, {"nvidia-driver": {"version": EARLY_595, "repository": driver["repository"]}})
    converge_all(host, {"nvidia-driver": {**driver, "hold": False}})
    first = converge_all(host, units)
    if follows_advice:
        driver["hold"] = True
        assert "Set hold: true" not in str(converge_all(host, units))
    host.update_system()
    assert driver_versions(host) == ({EARLY_595} if follows_advice else {EARLY_595, LATE_595})
    assert "Set hold: true" in str(first)

    host.boot()
    converge_all(host, units)
    assert len(driver_versions(host)) == 1
