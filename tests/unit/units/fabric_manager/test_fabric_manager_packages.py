# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""When Fabric Manager's packages count as converged."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.plan import History, follow_up
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.packages.companions import FABRIC
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.model import Package
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.fabric_manager.packages import (
    packages_are_converged,
)

DRIVER = "580.95.05"
MANAGER = Package("nvidia-fabricmanager-580", "580.95.05-0ubuntu0.24.04.1", held=True)
NVLSM = Package("nvlsm", "2025.06.11-1", held=False)
DIAGS = Package("infiniband-diags", "2404mlnx51-1", held=False)


def needed(*packages: Package, beside: bool = False, follow_ups: frozenset[str] = frozenset()) -> bool:
    return packages_are_converged({one.name: one for one in packages}, DRIVER, beside, History(follow_ups=follow_ups))


def test_a_held_package_at_the_driver_version_is_converged() -> None:
    assert needed(MANAGER)
    assert needed(MANAGER, NVLSM, DIAGS, beside=True)
    assert needed(MANAGER, NVLSM._replace(whole=False))  # which only NVLink 5 needs


@pytest.mark.parametrize(
    "packages",
    [
        (),
        (MANAGER._replace(held=False),),
        (MANAGER._replace(whole=False),),
        (MANAGER._replace(version="580.82.07-1"),),
        (MANAGER._replace(name="nvidia-fabricmanager-dev-580"),),
        (NVLSM, DIAGS),
    ],
)
def test_any_other_package_state_is_not_converged(packages: tuple[Package, ...]) -> None:
    assert not needed(*packages)


@pytest.mark.parametrize(
    "beside", [(), (NVLSM,), (DIAGS,), (NVLSM._replace(whole=False), DIAGS), (NVLSM, DIAGS._replace(whole=False))]
)
def test_nvlink_5_needs_both_additional_packages(beside: tuple[Package, ...]) -> None:
    assert not needed(MANAGER, *beside, beside=True)


def test_a_pending_hold_is_not_converged() -> None:
    follow_ups = frozenset((follow_up("hold", NVLSM.name),))
    assert not needed(MANAGER, NVLSM, follow_ups=follow_ups)
    assert needed(MANAGER, NVLSM._replace(held=True), follow_ups=follow_ups)
    assert needed(MANAGER, DIAGS, follow_ups=follow_ups)


def test_a_headers_package_does_not_count_as_fabric_manager() -> None:
    headers = Package("nvidia-fabricmanager-devel", "580.95.05-1", held=True)
    assert FABRIC.matching({headers.name: headers, MANAGER.name: MANAGER}, DRIVER) == (MANAGER.name,)
