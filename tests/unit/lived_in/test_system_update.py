# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A lived-in host still has its driver after a system update and a boot."""

from __future__ import annotations

import pytest

from tests.unit.lived_in.system_update import DRIVER_UPDATES, NEW_KERNEL, system_update, use_prebuilt_modules

pytestmark = pytest.mark.parametrize("host", ["workstation"], indirect=True)


@pytest.mark.parametrize("is_prebuilt", [False, True])
def test_without_locks_the_kernel_and_the_driver_move_together(host, is_prebuilt):
    if is_prebuilt:
        use_prebuilt_modules(host)
    system_update(host)
    host.boot()
    assert host.kernels.running == NEW_KERNEL
    assert host.machine.loaded == DRIVER_UPDATES[580]
    assert host.faults() == []


def test_a_lock_on_the_driver_alone_leaves_the_new_kernel_without_its_prebuilt_module(host):
    use_prebuilt_modules(host)
    host.apt.held.add("nvidia-kernel-common-580")
    system_update(host)
    assert host.faults() == []
    host.boot()
    assert "CUDA finds no device" in host.faults()
