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
SAME_BOOT = "/run/same-boot"  # a reboot deletes it
HOOK = "/etc/apt/apt.conf.d/99fill-boot"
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


@pytest.fixture(scope="module")
def failed_patch(server, admin):
    """/boot fills up when dpkg starts, since bcd would refuse one that is full before."""
    server.offer_newer_kernel()
    server.run(f"cat >/run/fill-boot <<'END'{FILL_BOOT}rm {HOOK}\nEND")
    server.run(f"""echo 'DPkg::Pre-Invoke {{"sh /run/fill-boot";}};' >{HOOK}""")
    server.run("touch", SAME_BOOT)
    return admin.run(PATCH_DAY)


def test_patch_day_leaves_a_host_with_a_full_boot_up(server, failed_patch):
    newer = kernels()[1]
    assert failed_patch.rc != 0
    assert server.exists(f"/boot/vmlinuz-{newer}")
    assert not server.exists(f"/boot/initrd.img-{newer}")
    assert server.exists(SAME_BOOT)
    assert "Free space in /boot" in failed_patch.text


def test_a_new_kernel_argument_and_a_reboot_leave_it_up_too(server, admin, failed_patch):
    menu = server.read(MENU)
    admin.overrides["kernel-arguments"] = {"arguments": [ARGUMENT]}
    run = admin.run(CONVERGE)
    assert run.rc != 0
    assert run.advice == failed_patch.advice
    assert admin.run(REBOOT).rc != 0
    assert server.read(MENU) == menu
    assert server.exists(SAME_BOOT)
    assert "nvidia" in server.modules()


def test_no_reboot_follows_a_menu_that_was_written_by_hand(server, admin):
    """The broken kernel is the default now, and the patch's tasks succeed without repairing it."""
    server.run("update-grub")
    (admin.folder / "empty.yml").write_text("[]\n")
    run = admin.run([*REBOOT, "-e", "bcd_reboot_patch_tasks=empty.yml"])
    assert "The next boot is broken" in run.text
    assert server.exists(SAME_BOOT)


def test_the_printed_advice_finishes_the_job(server, admin, failed_patch):
    server.run("rm /boot/filler")
    [repair] = failed_patch.advice
    server.run(repair)
    assert admin.run(CONVERGE).rc == 0
    run = admin.run(failed_patch.next_command)
    assert run.rc == 0
    assert "Patched and verified (1): gpu-01" in run.text
    assert "GPU verification failed" not in run.text
    assert_runs_the_driver(server, kernels()[1])
    assert_cdi_spec_is_usable(server)
    assert ARGUMENT in server.read("/proc/cmdline").split()
    assert "gpu-01 converged - - -" in admin.run(CONVERGE).text
