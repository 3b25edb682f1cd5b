# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Prepare the lab's disk in a chroot with `target: image`, and boot it in a guest of its own."""

from __future__ import annotations

import json

import pytest

from tests.lab.labvm import image, recipe
from tests.lab.labvm.guest import Guest
from tests.real import install
from tests.real.container import CHECKOUT
from tests.real.container_init import DROPPED

UNITS = {
    "kernel-modules": {"load": ["br_netfilter", "tun"]},
    "sysctl": {"vm.swappiness": 7, "net.bridge.bridge-nf-call-iptables": 0},
    "hugepages": {"pages2m": 16},
    "cpu": {"isolate": "2-3"},
    "iommu": {},
    "kernel-arguments": {"arguments": ["numa_balancing=disable"]},
    "nvidia-driver": {"branch": "590"},
    "container-toolkit": {},
}
PASS = """
import json, sys
sys.path.append("/opt")
from module_utils.operations.passes.section import section_result
json.dump(section_result(json.load(sys.stdin), False), sys.stdout)
"""
# This machine's kernel is visible, but read-only. The mounts and the loop device end with the namespace.
# Debian's GRUB writes no entry for a root on a loop device, so the chroot has it under another name.
CHROOT = f"""
mount -o loop,offset={recipe.PARTITION_START} disk.img root
mount -t proc -o ro proc root/proc
mount -t sysfs -o ro sysfs root/sys
mount -t tmpfs -o mode=755 tmpfs root/dev
loop=$(findmnt -no SOURCE root)
cp -a /dev/null /dev/zero /dev/urandom root/dev
cp -a "$loop" root/dev/vda
ln -s vda "root$loop"
mkdir -p root/etc/default/grub.d
echo GRUB_CMDLINE_LINUX_DEFAULT=root={recipe.ROOT_DEVICE} >root/etc/default/grub.d/10-root.cfg
cp -a "$1/plugins/module_utils" root/opt
setpriv --bounding-set {DROPPED} chroot root /usr/bin/python3 -Ic "$2"
umount -R root
"""


def prepare(folder):
    unshare = ("unshare", "--mount", "--net", "--pid", "--fork", "--kill-child", f"--wd={folder}")
    params = json.dumps({"units": UNITS, "target": "image"})
    result = json.loads(install.run(*unshare, "sh", "-ec", CHROOT, "sh", CHECKOUT, PASS, input=params))
    assert "msg" not in result, result["msg"]
    return result


@pytest.mark.matrix
def test_an_image_from_a_chroot_boots_with_its_settings_and_one_pass_finishes_it(tmp_path):
    folder = tmp_path / "image"
    install.run("cp", "-a", "--sparse=always", image.build(), folder)
    (folder / "root").mkdir()
    assert set(prepare(folder)["unconverged"]) == set(UNITS)
    assert not prepare(folder)["changed"]

    with Guest(folder, tmp_path / "console.log") as guest:
        modules = {line.split()[0] for line in guest.read("/proc/modules").splitlines()}
        assert {"br_netfilter", "tun"} <= modules
        assert "nouveau" not in modules
        assert guest.run("sysctl", "--values", *UNITS["sysctl"], "vm.nr_hugepages").stdout.split() == ["7", "0", "16"]
        assert {"numa_balancing=disable", "iommu=pt"} <= set(guest.read("/proc/cmdline").split())
        assert guest.read("/sys/devices/system/cpu/isolated") == "2-3\n"
        assert guest.run("modinfo -F version nvidia").stdout == "590.44.01\n"

        def converge(target):
            params = json.dumps({"units": UNITS, "target": target}).encode()
            return json.loads(guest.run("python3", "-Ic", PASS, stdin=params).stdout)

        section = converge("host")["section"]
        assert section["state"] == "CONVERGED", section["message"]
        assert "has booted and loaded the NVIDIA driver" in converge("image")["msg"]
