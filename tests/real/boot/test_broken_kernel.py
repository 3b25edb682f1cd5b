# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Kernel updates that fail, with the real dpkg, initramfs-tools, DKMS and update-grub. The printed advice must work.

The kernels are small packages that run the hooks as Debian's do, and the module's build copies a prepared file.
"""

from __future__ import annotations

import base64
import re

import pytest

from tests.real.boot.conftest import PACKAGES
from tests.real.boot.test_grub import GRUB_PROBE
from tests.real.boot.test_modprobe import module_file
from tests.real.boot.test_next_kernel import NEW, OLD, evaluate
from tests.real.container import root_with

pytestmark = pytest.mark.matrix

MENU = "/boot/grub/grub.cfg"
DRIVER = "580.95.05"
INSTALL_KERNEL = """
mkdir -p /tmp/$1 && cd /tmp/$1
mkdir -p DEBIAN boot usr/lib/modules/$1/build/include usr/lib/modules/$1/kernel
touch usr/lib/modules/$1/modules.order usr/lib/modules/$1/modules.builtin usr/lib/modules/$1/modules.builtin.modinfo
cp /usr/src/nvidia-*/prepared usr/lib/modules/$1/kernel/other.ko  # DKMS deletes an empty index
echo kernel >boot/vmlinuz-$1
printf 'CONFIG_INITRAMFS_SOURCE=""\\nCONFIG_RD_GZIP=y\\n' | tee boot/config-$1 >usr/lib/modules/$1/build/.config
printf 'Package: linux-image-%s\\nVersion: 1\\nArchitecture: all\\nMaintainer: x\\nDescription: x\\n' $1 >DEBIAN/control
cat >DEBIAN/postinst <<END
#!/bin/sh -e
depmod $1
run-parts --exit-on-error --arg=$1 --arg=/boot/vmlinuz-$1 /etc/kernel/postinst.d
END
chmod 755 DEBIAN/postinst
dpkg-deb --build . ../kernel.deb
dpkg --install ../kernel.deb 2>&1 || true
"""
DKMS_CONFIG = f"""PACKAGE_NAME=nvidia
PACKAGE_VERSION={DRIVER}
BUILT_MODULE_NAME[0]=nvidia
DEST_MODULE_LOCATION[0]=/updates
STRIP[0]=no
MAKE[0]="sh -c 'test ! -e /etc/build-fails && cp prepared nvidia.ko'"
AUTOINSTALL=yes
"""


@pytest.fixture(scope="module")
def debian():
    return root_with("kernel-hooks", *PACKAGES, "initramfs-tools", "dkms")


@pytest.fixture
def server(real):
    """A host that runs OLD, with a driver from DKMS and a /boot of its own."""
    real.install_script("/usr/sbin/grub-probe", GRUB_PROBE)
    real.install_script("/usr/local/sbin/systemd-detect-virt", "exit 1")  # GRUB's hook skips containers
    real.shell("mount -t tmpfs -o size=64m,mode=755 tmpfs /boot; mkdir /boot/grub; touch $1", MENU)
    real.shell("cd /etc/grub.d; rm 05_* 2* 3* 4*; rm /usr/share/initramfs-tools/hooks/*")  # for speed
    real.shell("echo $1 >/run/release; mount --bind /run/release /proc/sys/kernel/osrelease", OLD)
    real.write("/etc/initramfs-tools/conf.d/small", "MODULES=list\nCOMPRESS=gzip\nCOMPRESSLEVEL=1\nBUSYBOX=n\n")
    real.write("/proc/cmdline", f"BOOT_IMAGE=/vmlinuz-{OLD} root=UUID=5b0c ro\n")
    real.write(f"/usr/src/nvidia-{DRIVER}/dkms.conf", DKMS_CONFIG)
    module = base64.b64encode(module_file("name=nvidia", f"version={DRIVER}")).decode()
    real.shell("base64 -d >/usr/src/nvidia-$1/prepared; dkms add nvidia/$1", DRIVER, stdin=module)
    real.shell("cd /usr/lib; touch libnvidia-ml.so.$1; ln -s libnvidia-ml.so.$1 libnvidia-ml.so.1", DRIVER)
    output = real.shell(INSTALL_KERNEL, OLD)
    assert next_boot(real) == {"release": OLD, "problems": {}, "menu_problems": {}}, output
    return real


def next_boot(server):
    return evaluate(server, "next_boot.next_boot_facts(open_machine())")


def follow(server, *messages):
    for command in re.findall("`([^`]+)`", " ".join(messages)):
        server.shell(command)


def assert_boots_new_kernel(server):
    assert re.search(r"^\s*initrd\s+(\S+)", server.read(MENU), re.MULTILINE)[1].endswith(NEW)
    assert "init" in server.run("lsinitramfs", f"/boot/initrd.img-{NEW}").split()
    assert server.run("modinfo", "-k", NEW, "-F", "version", "nvidia").strip() == DRIVER
    assert next_boot(server) == {"release": NEW, "problems": {}, "menu_problems": {}}


def test_a_full_boot_partition(server):
    server.shell("cat /dev/zero >/boot/filler || truncate -s -100K /boot/filler")
    assert "No space left" in server.shell(INSTALL_KERNEL, NEW)
    menu = server.read(MENU)
    refusal = server.converge("iommu", {})
    assert f"linux-image-{NEW} is not configured" in refusal.error
    assert refusal.pending == []
    assert server.read(MENU) == menu
    assert next_boot(server)["problems"] == {}

    server.run("update-grub")  # the override
    assert list(next_boot(server)["problems"]) == ["KernelNotConfigured"]
    assert server.converge("iommu", {}).error is None

    server.run("rm", "/boot/filler")
    follow(server, refusal.error)
    assert_boots_new_kernel(server)


def test_a_failed_build(server):
    server.write("/etc/build-fails", "")
    server.write("/etc/systemd/system/multi-user.target.wants/dkms.service", "")
    server.shell(INSTALL_KERNEL, NEW)
    assert "is not configured" in server.converge("iommu", {}).error
    problems = next_boot(server)["menu_problems"]
    assert "Its build failed: see /var/lib/dkms" in problems["ModuleMissing"]
    assert "bettercompute.bcd.patch" in problems["ModuleMissing"]
    assert "did not build" in problems["KernelNotConfigured"]
    assert "Free space" not in problems["KernelNotConfigured"]

    server.run("rm", "/etc/build-fails")
    follow(server, *problems.values())
    assert_boots_new_kernel(server)


def test_parts_that_were_removed_by_hand(server):
    server.shell("rm -f /etc/systemd/system/multi-user.target.wants/dkms.service")
    server.shell(INSTALL_KERNEL, NEW)
    for damage, reason in (
        ("rm /boot/initrd.img-$1", "InitramfsMissing"),
        ("mv /boot/initrd.img-$1 /tmp; update-grub; mv /tmp/initrd.img-$1 /boot", "InitramfsMissing"),
        (f"dkms remove nvidia/{DRIVER} -k $1", "ModuleMissing"),
    ):
        server.shell(damage, NEW)
        problems = evaluate(server, "check.check_next_boot(open_machine(), is_quick=True).problems")
        assert list(problems) == [reason]
        follow(server, problems[reason])
        assert_boots_new_kernel(server)

    server.run("rm", f"/boot/vmlinuz-{NEW}")
    follow(server, next_boot(server)["problems"]["KernelMissing"])
    assert next_boot(server) == {"release": OLD, "problems": {}, "menu_problems": {}}


def test_the_predicted_default_is_that_of_update_grub(server):
    menu = server.read(MENU)
    title, identifier = re.search(rf"menuentry '([^']*{OLD})'.*'(gnulinux-[^']*)'", menu).groups()
    submenu = re.search(r"submenu '([^']*)'", menu)[1]
    server.shell("mkdir /lib/modules/$1; echo kernel >/boot/vmlinuz-$1", NEW)
    for setting, expected in (
        ("GRUB_DEFAULT=saved", NEW),
        ('GRUB_DEFAULT="1>0"', NEW),
        ('GRUB_DEFAULT="1>2"', OLD),
        (f'GRUB_DEFAULT="{submenu}>{title}"', OLD),
        (f'GRUB_DEFAULT="1>{identifier}"', OLD),
        (f"GRUB_TOP_LEVEL=/boot/vmlinuz-{OLD}", OLD),
    ):
        server.write(MENU, menu)
        server.write("/etc/default/grub", setting)
        assert bool(next_boot(server)["menu_problems"]) is (expected == NEW), setting
        server.run("update-grub")
        assert next_boot(server)["release"] == expected, setting
