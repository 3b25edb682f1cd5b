# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Ubuntu's Fabric Manager depends on its driver, so its lock must keep the kernel of a prebuilt module too."""

from __future__ import annotations

import re

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.run import doctor_result
from tests.unit.lived_in.administrator import printed
from tests.unit.lived_in.host import FABRIC_MANAGER, SERVICE, LivedInHost
from tests.unit.lived_in.maintenance import assert_done, snapshot
from tests.unit.lived_in.steering import WAITS, kernel_locks, update_both
from tests.unit.lived_in.system_update import DRIVER_UPDATES, NEW_KERNEL, system_update, use_prebuilt_modules

pytestmark = pytest.mark.slow

ALONE = {"fabric-manager": {}}
KERNEL_LOCKS = {"linux-generic", "linux-image-generic", "linux-modules-nvidia-580-server-open-generic"}


class SignedHgx(LivedInHost):
    switched = True

    def __init__(self):
        super().__init__({})
        self.move_in([["nvidia-driver-580-server-open", "nvidia-fabricmanager-580"]])
        self.put("/var/lib/dpkg/info/nvidia-kernel-common-580-server.list", "")
        use_prebuilt_modules(self)
        self.services.add(FABRIC_MANAGER, SERVICE.format("nv-fabricmanager"), active=True)
        self.boot()

    def workload_faults(self):
        return ()


@pytest.fixture
def host():
    return SignedHgx()


def settle(admin, units):
    """Converge in one pass, and return what that printed."""
    result = admin.converge(units)
    assert result["section"]["state"] == "CONVERGED", printed(result)
    for check in (True, False):
        assert not admin.converge(units, check)["changed"]
    return printed(result)


def test_the_kernel_waits_and_the_advice_moves_all_three(host, admin, site):
    settle(admin, ALONE)
    system_update(host)
    host.boot()
    assert host.faults() == []
    for text in (settle(admin, ALONE), str(doctor_result())):
        assert WAITS in text
        assert 'converge nvidia-driver with branch: "580"' in text

    before = snapshot(host)
    refused = update_both(site)
    assert refused.has_failed
    assert 'converge nvidia-driver with branch: "580"' in refused.summary
    assert snapshot(host) == before

    units = {"nvidia-driver": {"branch": "580"}, **ALONE}
    assert "converge nvidia-driver" not in settle(admin, units)
    assert_done(update_both(site))
    assert host.kernels.running == NEW_KERNEL
    assert host.version_of("nvidia-fabricmanager") == DRIVER_UPDATES[580]
    assert host.faults() == []
    assert kernel_locks(host) == KERNEL_LOCKS
    assert WAITS not in settle(admin, units)


@pytest.mark.parametrize(
    ("driver", "own", "is_locked"),
    [(None, True, True), (None, False, False), (True, False, True), (False, True, False)],
)
def test_the_drivers_setting_decides_from_the_first_pass(host, admin, driver, own, is_locked):
    units = {"fabric-manager": {"holdKernel": own}}
    if driver is not None:
        units["nvidia-driver"] = {"branch": "580", "holdKernel": driver}
    assert ("Lock linux-" in str(admin.converge(units, check=True))) == is_locked
    assert host.apt.held == set()
    conflicts = "holdKernel has no effect" in admin.converge(units).get("msg", "")
    assert conflicts == (driver is not None)
    assert kernel_locks(host) == (KERNEL_LOCKS if is_locked else set())


def test_opting_out_lifts_only_bcds_locks(host, admin):
    units = {"fabric-manager": {"holdKernel": False}}
    settle(admin, ALONE)
    assert "Unlock linux-" in str(admin.converge(units, check=True))
    settle(admin, units)
    assert kernel_locks(host) == set()
    assert host.apt.held >= {"nvidia-fabricmanager-580", "libnvidia-compute-580-server"}
    host.apt.held.add("linux-generic")
    settle(admin, units)
    assert kernel_locks(host) == {"linux-generic"}


@pytest.mark.parametrize("others", [{}, {"nvidia-driver": {"branch": "580"}}])
def test_a_removal_says_how_to_lift_the_locks(host, admin, others):
    settle(admin, {**others, **ALONE})
    [command] = set(re.findall(r"apt-mark unhold .*", settle(admin, dict.fromkeys({**others, **ALONE}, "unmanaged"))))
    host.ask(tuple(command.split()))
    assert host.apt.held == set()
