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


@pytest.mark.parametrize("hold", [False, True])
def test_fabric_manager_follows_an_updated_driver_at_boot(stock, hold):
    host = stock("debian")
    driver = {**example("debian")["nvidia-driver"], "hold": hold}
    converge_all(host, {"nvidia-driver": {"version": EARLY_595, "repository": driver["repository"]}})
    converge_all(host, {"nvidia-driver": driver, "fabric-manager": {}})
    host.update_system()
    assert driver_versions(host) == ({EARLY_595} if hold else {EARLY_595, LATE_595})
    host.boot()
    assert driver_versions(host) == {EARLY_595 if hold else LATE_595}
