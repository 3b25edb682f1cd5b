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


def test_patch_day_leaves_a_host_with_a_full_boot_as_it_was(server, failed_patch):
    older, newer = kernels()
    assert failed_patch.rc != 0
    assert "has stayed in service" in failed_patch.text
    assert server.exists(SAME_BOOT)
    assert newer not in server.run("ls /boot").stdout
    assert newer not in server.read(MENU)
    assert not server.exists("/run/reboot-required")
    assert_runs_the_driver(server, older)


def test_with_room_the_kernel_and_its_module_come_first_and_then_boot(server, admin):
    newer = kernels()[1]
    server.run("rm /boot/filler")
    run = admin.run(PATCH_DAY)
    assert run.rc == 0
    assert f"Installing kernel {newer} while the host is in service" in run.text
    assert "Patched and verified (1): gpu-01" in run.text
    assert "GPU verification failed" not in run.text
    assert_runs_the_driver(server, newer)
    assert_cdi_spec_is_usable(server)
    assert f"linux-image-{newer}" in server.run("apt-mark showauto").stdout.split()
    assert "gpu-01 converged - - -" in admin.run(CONVERGE).text


def test_no_reboot_follows_the_loss_of_an_initramfs_until_the_advice_is_followed(server, admin):
    newer = kernels()[1]
    server.run(f"touch {SAME_BOOT}; rm /boot/initrd.img-{newer}")
    request = [*REBOOT, "-e", "bcd_reboot_request=again"]
    run = admin.run(request)
    assert "The next boot is broken" in run.text
    assert server.exists(SAME_BOOT)

    server.run(run.advice[0])
    assert admin.run(request).rc == 0
    assert_runs_the_driver(server, newer)
