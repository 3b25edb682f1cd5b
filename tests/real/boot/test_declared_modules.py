# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Declared modules in the next kernel, with the real depmod, modprobe, dpkg and apt."""

from __future__ import annotations

import base64
import re

from tests.real.boot.test_modprobe import module_file
from tests.real.boot.test_next_kernel import evaluate

OLD, NEW = "6.8.0-9-generic", "6.8.0-10-generic"
BUILD = """
cd /tmp/$1; mkdir DEBIAN
printf 'Package: %s\\nVersion: 1\\nArchitecture: all\\nMaintainer: x\\nDescription: x\\n' $1 >DEBIAN/control
printf '#!/bin/sh\\ndepmod %s\\n' $2 >DEBIAN/postinst; chmod 755 DEBIAN/postinst
mkdir -p /srv/apt; dpkg-deb --build . /srv/apt/$1.deb; cd /srv/apt
{ cat /tmp/$1/DEBIAN/control; echo "Filename: ./$1.deb"; echo "Size: $(stat -c %s $1.deb)"
  echo "SHA256: $(sha256sum <$1.deb | cut -c-64)"; echo; } >>Packages
"""
# What each kernel has, by file and with an alias or "". The first kernel has a package that the second lacks.
MODULES = {
    f"linux-modules-{OLD}": {"nf_conntrack": "ip_conntrack", "old-name": "", "ext4": "ext3", "zram": ""},
    f"linux-modules-{NEW}": {"nf_conntrack": "ip_conntrack", "new-name": "old-name"},
    f"linux-modules-extra-{OLD}": {"nvme-tcp": "", "ceph": "fs-ceph", "rbd": ""},
    f"linux-modules-extra-{NEW}": {"nvme-tcp": "", "ceph": "fs-ceph", "rbd": ""},
}
DECLARED = "ext3 fs_ceph ip_conntrack nonesuch nvme_tcp old_name site_disk zram".split()


def publish(real, package):
    release = OLD if package.endswith(OLD) else NEW
    folder = f"/tmp/{package}/usr/lib/modules/{release}"
    for name, alias in MODULES[package].items():
        content = module_file(f"name={name.replace('-', '_')}", *([f"alias={alias}"] if alias else []))
        path = f"{folder}/kernel/{name}.ko"
        real.shell('mkdir -p "${1%/*}"; base64 -d >"$1"', path, stdin=base64.b64encode(content).decode())
    if package == f"linux-modules-{NEW}":
        real.write(f"{folder}/modules.builtin", "kernel/fs/ext4/ext4.ko\nkernel/drivers/block/zram.ko\n")
        real.write(f"{folder}/modules.builtin.modinfo", "ext4.alias=ext3\0zram.license=GPL\0")
    real.shell(BUILD, package, release)


def problem(real):
    check = f"check._check_other_modules(open_machine(), {NEW!r}, lacks_driver=False)"
    message, _without_kernel = evaluate(real, check).get("OtherModuleMissing", ("", ""))
    return message


def unloadable(real, release):
    script = "kernel=$1; shift; for name; do modinfo -k $kernel $name >/tmp/out || echo $name; done"
    names = [name.replace("site_disk", "rbd") for name in DECLARED]  # modinfo does not read modprobe.d
    return set(real.shell(script, release, *names).split())


def test_the_check_names_what_kmod_does_not_find_and_its_advice_installs_that(real):
    real.shell("echo $1 >/run/release; mount --bind /run/release /proc/sys/kernel/osrelease", OLD)
    real.shell("rm -rf /etc/os-release /etc/apt/sources.list* /etc/apt/apt.conf.d/*")
    real.write("/etc/os-release", "ID=ubuntu\n")
    real.write("/etc/apt/sources.list", "deb [trusted=yes] file:/srv/apt ./\n")
    real.write("/etc/modprobe.d/site.conf", "alias site-disk rbd\n")
    real.write("/etc/modules-load.d/bcd.conf", "\n".join(DECLARED))
    for package in MODULES:
        publish(real, package)
    real.shell('apt-get update; apt-get install --yes "$@"', *list(MODULES)[:3])
    assert unloadable(real, NEW) - unloadable(real, OLD) == {"fs_ceph", "nvme_tcp", "rbd"}

    message = problem(real)
    assert f"Kernel {NEW} lacks the module(s) fs_ceph, nvme_tcp, site_disk, which kernel-modules loads" in message

    real.shell(re.search("`([^`]+)`", message)[1])
    assert unloadable(real, NEW) == unloadable(real, OLD) == {"nonesuch"}
    assert problem(real) == ""
