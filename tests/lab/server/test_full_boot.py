# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The README's example, and a patch day that meets a full /boot. The tests depend on each other, in order."""

from __future__ import annotations

import pytest

from tests.lab.server.administrator import CONVERGE, PATCH_DAY, PLAN, REBOOT
from tests.lab.server.checks import assert_cdi_spec_is_usable, assert_runs_the_driver
from tests.lab.server.workshop import kernels

pytestmark = pytest.mark.matrix

SECURE_BOOT = False
ARGUMENT = "numa_balancing=disable"
MENU = "/boot/grub/grub.cfg"
# This leaves room for a kernel and a menu, but not for an initramfs.
FILL_BOOT = """
free=$(df --block-size=1 --output=avail /boot | tail -1)
fallocate --length $((free - $(stat --format=%s /boot/vmlinuz-*) - 2000000)) /boot/filler
"""


def test_the_example_installs_the_driver_and_asks_for_a_reboot(server, admin):
    assert "nouveau" in server.modules()
    packages = server.read("/var/lib/dpkg/status")
    assert admin.run(PLAN).rc == 0
    assert server.read("/var/lib/dpkg/status") == packages

    run = admin.run(CONVERGE)
    assert run.rc == 0
    assert "RebootRequired" in run.text


def test_after_the_reboot_the_example_converges(server, admin):
    server.reboot()
    assert_runs_the_driver(server, kernels()[0])
    assert "gpu-01 converged" in admin.run(CONVERGE).text
    assert_cdi_spec_is_usable(server)


def test_patch_day_leaves_a_host_with_a_full_boot_up(server, admin):
    newer = kernels()[1]
    boot = server.boot_id()
    server.run(FILL_BOOT)
    server.offer_newer_kernel()
    run = admin.run(PATCH_DAY)
    assert run.rc != 0
    assert server.exists(f"/boot/vmlinuz-{newer}")
    assert not server.exists(f"/boot/initrd.img-{newer}")
    assert server.boot_id() == boot
    assert "Free space in /boot" in run.text


def test_a_new_kernel_argument_and_a_reboot_leave_it_up_too(server, admin):
    boot = server.boot_id()
    menu = server.read(MENU)
    admin.overrides["kernel-arguments"] = {"arguments": [ARGUMENT]}
    run = admin.run(CONVERGE)
    admin.run(REBOOT)
    assert server.read(MENU) == menu
    assert server.boot_id() == boot
    assert "nvidia" in server.modules()
    assert "TODO" in run.text
