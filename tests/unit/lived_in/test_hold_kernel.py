# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""An explicit `holdKernel: true` locks the kernel, whatever builds the module."""

from __future__ import annotations

import pytest

from tests.gpu.fake import RELEASE
from tests.unit.lived_in.administrator import printed
from tests.unit.lived_in.maintenance import assert_done
from tests.unit.lived_in.sections import on
from tests.unit.lived_in.steering import kernel_locks
from tests.unit.lived_in.system_update import DRIVER_UPDATES, publish_updates, system_update, use_prebuilt_modules

FROZEN = {"nvidia-driver": {"branch": "580", "hold": True, "holdKernel": True}}
UNSET = {"nvidia-driver": {"branch": "580", "hold": True}}


@pytest.mark.parametrize("hold", [{"hold": True}, {}, {"hold": False}], ids=str)
@on("workstation")
def test_beside_dkms_the_kernel_stays_until_the_setting_goes(host, admin, hold):
    units = {"nvidia-driver": {"branch": "580", "holdKernel": True, **hold}}
    assert "Lock linux-" in str(admin.converge(units, check=True))
    assert admin.converge(units)["section"]["state"] == "CONVERGED"
    assert not admin.converge(units)["changed"]

    publish_updates(host)
    assert "kept back by holdKernel" in printed(admin.converge(units))
    system_update(host)
    assert host.kernels.installed == [RELEASE]

    admin.converge({"nvidia-driver": {"branch": "580", **hold}})
    assert kernel_locks(host) == set()


@pytest.mark.slow
@on("workstation")
def test_beside_dkms_a_patch_updates_the_driver_and_keeps_the_kernel(host, admin, site):
    admin.converge(FROZEN)
    publish_updates(host)

    patch = site.run("patch")

    assert_done(patch)
    assert "kept back by holdKernel" in patch.printed
    assert host.kernels.installed == [RELEASE]
    assert host.machine.loaded == DRIVER_UPDATES[580]
    assert "linux-generic" in host.apt.installed
    assert host.faults() == []
    assert not admin.converge(FROZEN)["changed"]


@on("workstation")
def test_the_default_leaves_a_dkms_kernel_unlocked(host, admin):
    publish_updates(host)
    assert "holdKernel" not in printed(admin.converge(UNSET))
    assert kernel_locks(host) == set()


@on("workstation")
def test_a_prebuilt_driver_needs_hold_too(host, admin):
    use_prebuilt_modules(host)
    result = admin.converge({"nvidia-driver": {"branch": "580", "holdKernel": True}})
    assert "Set hold: true" in result["msg"]
    assert admin.converge(FROZEN)["section"]["state"] == "CONVERGED"
    assert "linux-image-generic" in kernel_locks(host)


@pytest.mark.parametrize("driver", [{}, {"nvidia-driver": {"branch": "580"}}], ids=["alone", "beside the driver"])
@on("slurm", "workstation")
def test_fabric_managers_setting_locks_it_too(host, admin, driver):
    units = {**driver, "fabric-manager": {"holdKernel": True}}
    assert admin.converge(units)["section"]["state"] == "CONVERGED"
    assert "linux-image-generic" in kernel_locks(host)
    assert not admin.converge(units)["changed"]

    admin.converge({**driver, "fabric-manager": {}})
    assert kernel_locks(host) == set()
