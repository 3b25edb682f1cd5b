# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""An early build with an older DKMS, from packages that are laid out as Ubuntu's and NVIDIA's are.

Those have the sources in one package, and dkms.conf with its patches in another. Their modules keep their names.
"""

from __future__ import annotations

import pytest

from tests.bench.outdated_server import CALLS, outdated_server
from tests.real import install
from tests.real.dkms.debian import QUICK_MAKEFILE
from tests.real.dkms.test_early_build import NEW, Server

pytestmark = pytest.mark.matrix

MODULES = ("nvidia", "nvidia-modeset", "nvidia-drm", "nvidia-uvm", "nvidia-peermem")
MAKEFILE = """VERSION = {version}
LICENSE = revision {revision}
$(shell echo "0 compiled $(KERNEL_UNAME)" >>{log})
$(if $(wildcard $(SYSSRC)/Module.symvers),,$(error No headers))
"""
SIGNATURE = "Module signature appended"
PATCH = "--- /dev/null\n+++ b/patched\n@@ -0,0 +1 @@\n+yes\n"


def dkms_package(version):
    """Return the files of the package that registers the module."""
    lines = ["PACKAGE_NAME=nvidia", f"PACKAGE_VERSION={version}", "AUTOINSTALL=yes", "PATCH[0]=fix.patch", "CLEAN=true"]
    lines.append("""MAKE[0]="unset ARCH; 'make' KERNEL_UNAME=$kernelver SYSSRC=$kernel_source_dir modules\"""")
    for index, name in enumerate(MODULES):
        lines += [f"BUILT_MODULE_NAME[{index}]={name}", f"DEST_MODULE_LOCATION[{index}]=/kernel/drivers/char/drm"]
    return {
        f"usr/src/nvidia-{version}/dkms.conf": "\n".join(lines),
        f"usr/src/nvidia-{version}/patches/fix.patch": PATCH,
        "DEBIAN/postinst": f"#!/bin/sh\n/usr/lib/dkms/common.postinst nvidia {version} /usr/share/nvidia x86_64 $2\n",
        "DEBIAN/prerm": f"#!/bin/sh\ndkms remove nvidia/{version} --all\n",
    }


def publish(server, version, revision):
    makefile = MAKEFILE.format(version=version, revision=revision, log=CALLS) + QUICK_MAKEFILE
    source = f"nvidia-kernel-source-{NEW}"
    packages = {
        source: ("make", {f"usr/src/nvidia-{version}/Makefile": makefile}),
        f"nvidia-dkms-{NEW}": (f"dkms, {source} (= {version}-{revision})", dkms_package(version)),
    }
    for name, (depends, files) in packages.items():
        control = f"Package: {name}\nVersion: {version}-{revision}\nDepends: {depends}\nArchitecture: amd64\n"
        for path, text in {**files, "DEBIAN/control": f"{control}Maintainer: tests\nDescription: x\n"}.items():
            server.container.write(f"/srv/flat/{name}/{path}", text, 0o755)
        server.run(f"cd /srv/flat; dpkg-deb --build {name} .; dpkg-scanpackages . >Packages")
    server.container.write("/etc/apt/sources.list.d/flat.list", "deb [trusted=yes] file:/srv/flat ./\n")


def install_dkms(server):
    """Replace DKMS with Debian 12's, which is of Ubuntu 24.04's series."""
    files = install.debian_files("dkms-files", "bookworm", "dkms")
    for path in ("usr/sbin/dkms", "usr/lib/dkms/common.postinst", "usr/lib/dkms/dkms_autoinstaller"):
        server.container.write(f"/{path}", (files / path).read_bytes(), 0o755)
    for path in ("etc/kernel/postinst.d/dkms", "etc/kernel/header_postinst.d/dkms"):
        server.container.write(f"/{path}", (files / path).read_bytes(), 0o755)


def test_a_new_revision_of_the_same_driver_is_built_from_its_own_sources():
    with outdated_server("", has_kernel=True, driver="current") as container:
        server = Server(container)
        version = server.output("nvidia-smi --query-gpu=driver_version")
        server.run("dpkg --purge nvidia-kernel-dkms nvidia-kernel-support; rm -f /etc/kernel/preinst.d/dkms")
        install_dkms(server)
        publish(server, version, "0ubuntu1")
        server.run(f"apt-get update; apt-get --yes install nvidia-dkms-{NEW}")
        publish(server, version, "0ubuntu2")
        server.events()

        assert server.play("patch")[0] == 0

        assert server.events() == [server.old, server.new, "stop"]
        for kernel in (server.old, server.new):
            assert server.output(f"modinfo -k {kernel} -F license nvidia-uvm") == "revision 0ubuntu2"
            assert server.output(f"xzgrep -ao '{SIGNATURE}' $(modinfo -k {kernel} -n nvidia)").count(SIGNATURE) == 1
        server.assert_serves(server.new, NEW)
