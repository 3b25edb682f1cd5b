# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which images need a rebuild for the nouveau blacklist, with the real update-initramfs and lsinitramfs."""

from __future__ import annotations

import base64

import pytest

from tests.real.boot.conftest import PACKAGES
from tests.real.boot.test_modprobe import module_file
from tests.real.boot.test_next_kernel import NEW, OLD
from tests.real.container import root_with

ADD_KERNEL = """
mkdir -p /usr/lib/modules/$1/kernel && cd /usr/lib/modules/$1
touch modules.order modules.builtin modules.builtin.modinfo
base64 -d >kernel/nouveau.ko
echo CONFIG_RD_GZIP=y >/boot/config-$1
depmod $1
update-initramfs -c -k $1
"""
QUESTION = """
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import open_machine
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kernel import initramfs
host = open_machine()
observed = initramfs.with_images(host, initramfs.probe_initramfs(host, "/etc/modprobe.d/bcd-nouveau.conf"))
print(initramfs.may_load_any(observed, ("nouveau",), host))
"""


@pytest.fixture(scope="module")
def debian():
    return root_with("kernel-hooks", *PACKAGES, "initramfs-tools", "dkms")


def add_kernel(real, release):
    real.shell(ADD_KERNEL, release, stdin=base64.b64encode(module_file("name=nouveau")).decode())


def may_load_nouveau(real):
    answer = real.run("PYTHONPATH=/opt", "PYTHONPYCACHEPREFIX=/var/cache/bytecode", "python3", "-", stdin=QUESTION)
    return {"True\n": True, "False\n": False}[answer]


def test_only_a_whole_listing_of_every_image_spares_the_rebuild(real):
    real.shell("rm /usr/share/initramfs-tools/hooks/*")  # for speed
    real.shell("echo $1 >/run/release; mount --bind /run/release /proc/sys/kernel/osrelease", OLD)
    real.write("/etc/initramfs-tools/conf.d/small", "MODULES=list\nCOMPRESS=gzip\nCOMPRESSLEVEL=1\nBUSYBOX=n\n")
    assert may_load_nouveau(real)  # the running kernel's image is somewhere else

    add_kernel(real, OLD)
    assert not may_load_nouveau(real)

    real.write("/etc/initramfs-tools/modules", "nouveau\n")
    real.write("/etc/modprobe.d/bcd-nouveau.conf", "blacklist nouveau\n")
    add_kernel(real, NEW)
    assert may_load_nouveau(real)
    assert "etc/modprobe.d/bcd-nouveau.conf" in real.run("lsinitramfs", f"/boot/initrd.img-{NEW}").split()

    real.run("truncate", "--size=100", f"/boot/initrd.img-{NEW}")
    assert may_load_nouveau(real)
