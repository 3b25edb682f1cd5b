# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Patch day meets another vendor's DKMS module, and then a lost mount. The tests depend on each other, in order."""

from __future__ import annotations

import pytest

from tests.lab.server.administrator import PATCH_DAY
from tests.lab.server.workshop import kernels

pytestmark = pytest.mark.matrix
SECURE_BOOT = False

PATCH = [*PATCH_DAY, "-e", "bcd_reboot_ready_timeout=5"]
# lab_gpus leaves the kernel's packages, and plays the vendor's module.
INSTALL = """
echo 'path-exclude=*/kernel/lab_gpus.ko' >/etc/dpkg/dpkg.cfg.d/vendor
rm /lib/modules/*/kernel/lab_gpus.ko
echo 'deb [trusted=yes] file:/srv/vendor ./' >>/etc/apt/sources.list
apt-get update
DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 apt-get --yes install vendor-dkms
"""
PUBLISH = """
cd $(mktemp -d)
mkdir -p DEBIAN usr/src/vendor-{version} /srv/vendor
cp -r /srv/lab/modules/{kernels} usr/src/vendor-{version}
cat >usr/src/vendor-{version}/dkms.conf <<'END'
PACKAGE_NAME=vendor
PACKAGE_VERSION={version}
BUILT_MODULE_NAME[0]=lab_gpus
DEST_MODULE_LOCATION[0]=/updates
MAKE[0]="cp $kernelver/lab_gpus.ko ."
AUTOINSTALL=yes
END
cat >DEBIAN/control <<END
Package: vendor-dkms
Version: {version}
Architecture: all
Depends: dkms, linux-headers-amd64
END
printf '#!/bin/sh\\n/usr/lib/dkms/common.postinst vendor {version}\\n' >DEBIAN/postinst
printf '#!/bin/sh\\ndkms remove vendor/{version} --all\\n' >DEBIAN/prerm
chmod 755 . DEBIAN/p*
deb=/srv/vendor/{version}.deb
dpkg-deb -Znone --build . $deb
cat DEBIAN/control - >/srv/vendor/Packages <<END
Filename: ./{version}.deb
Size: $(stat --format=%s $deb)
SHA256: $(sha256sum <$deb | cut -c-64)
END
"""
# /data needs a service that fails at the next boot. The other mounts do not return either, and need not.
MOUNT = """
cat >/etc/systemd/system/san.service <<END
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=test -e /run/online
END
cat >>/etc/fstab <<END
tmpfs /data tmpfs nofail,x-systemd.requires=san.service
tmpfs /media tmpfs noauto
tmpfs /scratch tmpfs x-systemd.automount
END
touch /run/online
systemctl daemon-reload
systemctl start data.mount media.mount scratch.mount
mount -t tmpfs tmpfs /mnt
"""


def test_a_module_that_does_not_build_keeps_the_host_up(server, admin):
    older, newer = kernels()
    server.run(MOUNT)
    server.run(PUBLISH.format(version=1, kernels=older))
    server.run(INSTALL)
    server.offer_newer_kernel()
    boot = server.boot_id()

    run = admin.run(PATCH)

    assert run.rc != 0
    assert f"DKMS cannot build for kernel {newer}: see /var/lib/dkms/vendor/1/build/make.log" in run.text
    assert not server.exists(f"/boot/vmlinuz-{newer}")
    assert not server.run("dpkg --audit").stdout
    assert server.boot_id() == boot


def test_the_vendors_update_repairs_it_but_a_mount_does_not_return(server, admin):
    server.run(PUBLISH.format(version=2, kernels="*"))

    run = admin.run(PATCH)

    assert server.kernel() == kernels()[1]
    assert "lab_gpus" in server.modules()
    assert server.run("findmnt /data", check=False).returncode == 1
    assert run.rc != 0
    assert "/data is no longer mounted." in run.text


def test_the_host_is_verified_once_it_has_the_mount(server, admin):
    server.run("touch /run/online; systemctl start data.mount")
    boot = server.boot_id()

    run = admin.run(PATCH)

    assert run.rc == 0
    assert "Verified without another reboot (1): gpu-01" in run.text
    assert server.boot_id() == boot
