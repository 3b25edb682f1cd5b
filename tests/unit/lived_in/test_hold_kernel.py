# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""An explicit `holdKernel: true` that locks nothing gets a warning, whose advice keeps the kernel."""

from __future__ import annotations

import re

import pytest

from tests.gpu.fake import RELEASE
from tests.unit.lived_in.administrator import printed
from tests.unit.lived_in.maintenance import assert_done
from tests.unit.lived_in.sections import on
from tests.unit.lived_in.steering import kernel_locks
from tests.unit.lived_in.system_update import DRIVER_UPDATES, publish_updates, system_update, use_prebuilt_modules

FROZEN = {"nvidia-driver": {"branch": "580", "hold": True, "holdKernel": True}}
WARNING = "holdKernel: true does not lock the kernel"


def follow(host, text):
    [command] = set(re.findall("apt-mark hold .*", text))
    assert host.play(tuple(command.split())).rc == 0


@pytest.mark.slow
@on("workstation")
def test_beside_dkms_it_warns_until_the_site_locks_the_kernel(host, admin, site):
    assert WARNING in printed(admin.converge(FROZEN, check=True))
    admin.converge(FROZEN)
    result = admin.converge(FROZEN)
    assert result["section"]["state"] == "CONVERGED"
    assert f"{WARNING}, because DKMS" in printed(result)
    assert kernel_locks(host) == set()

    follow(host, printed(result))
    assert printed(admin.converge(FROZEN)) == ""
    system_update(host)
    assert host.kernels.installed == [RELEASE]

    assert_done(site.run("patch"))
    assert host.kernels.installed == [RELEASE]
    assert host.machine.loaded == DRIVER_UPDATES[580]
    assert "linux-generic" in host.apt.installed
    assert host.faults() == []
    assert not admin.converge(FROZEN)["changed"]


@on("workstation")
def test_the_default_gets_no_warning(host, admin):
    publish_updates(host)
    assert "holdKernel" not in printed(admin.converge({"nvidia-driver": {"branch": "580", "hold": True}}))


@on("workstation")
def test_a_prebuilt_driver_needs_hold_too(host, admin):
    use_prebuilt_modules(host)
    assert "Set hold: true" in printed(admin.converge({"nvidia-driver": {"branch": "580", "holdKernel": True}}))
    for check in (True, False):
        assert WARNING not in printed(admin.converge(FROZEN, check))
    assert "linux-image-generic" in kernel_locks(host)


@pytest.mark.parametrize("driver", [{}, {"nvidia-driver": {"branch": "580"}}], ids=["alone", "beside the driver"])
@on("slurm")
def test_fabric_managers_setting_warns_too(host, admin, driver):
    units = {**driver, "fabric-manager": {"holdKernel": True}}
    text = printed(admin.converge(units))
    assert f"fabric-manager: {WARNING}" in text
    follow(host, text)
    assert "holdKernel" not in printed(admin.converge(units))
