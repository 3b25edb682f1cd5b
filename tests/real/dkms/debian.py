# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A Debian 13 root with DKMS, a kernel's headers and a local copy of the driver's packages from Debian's archive."""

from __future__ import annotations

import subprocess

from tests.real import install
from tests.real.container_init import DROPPED

COMPONENTS = "--components=main,contrib,non-free,non-free-firmware"
INSTALLED = ("dkms", "kmod", "linux-headers-cloud-amd64", "adduser", "libtirpc3t64")
OFFERED = (
    *("nvidia-open-kernel-dkms", "nvidia-kernel-dkms", "nvidia-smi", "libcuda1", "nvidia-cuda-mps"),
    "nvidia-persistenced",
)
# For speed, the large packages are stored without compression, and depmod gets few of the kernel's own modules.
DOWNLOAD = f"""
apt-get update
apt-get --yes --download-only --no-install-recommends install {" ".join(OFFERED)}
mkdir /srv/debs
mv /var/cache/apt/archives/*.deb /srv/debs
cd /srv/debs
for deb in nvidia-*dkms_* firmware-nvidia-* libnvidia-ptx* libcuda1_*; do
    dpkg-deb --raw-extract $deb /tmp/deb
    dpkg-deb -Znone --build /tmp/deb $deb
    rm -r /tmp/deb
done
dpkg-scanpackages . >Packages
cd /lib/modules/*/kernel
rm -r drivers fs net
"""
# The namespaces, and so the mounts, end with the command. Without sys_module, no program can reach this kernel.
ENTER = f"""
set -e
cd "$1"
rm -rf work/*  # a volatile overlay leaves a mark that prevents the next mount
mount -t overlay -o "lowerdir=$2,upperdir=upper,workdir=work,redirect_dir=on,volatile" overlay root
shift 2
mount -t proc -o ro proc root/proc
mount -t devpts devpts root/dev/pts  # with a terminal, apt prints the errors of dpkg on standard output
exec setpriv --bounding-set {DROPPED} chroot root "$@"
"""
ENVIRONMENT = {
    "PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
    "LC_ALL": "C",
    "HOME": "/root",
    "DEBIAN_FRONTEND": "noninteractive",
}
QUICK_MAKEFILE = """\
CC = $(firstword $(wildcard /usr/bin/gcc-[0-9]*))
modules: $(addsuffix .ko,nvidia nvidia-modeset nvidia-drm nvidia-uvm nvidia-peermem)
%.ko:
\techo 'const char info[] __attribute__((section(".modinfo"))) = \\
\t  "name=$(subst -,_,$*)\\0version=$(VERSION)\\0license=$(LICENSE)";' | $(CC) -c -x c -o $@ - $(CFLAGS)
"""
# modprobe runs the `install` commands of modprobe.d, but only prints the files that it would insert.
MODPROBE = """#!/bin/sh
set -- --set-version {kernel} "$@"
shown=$(/usr/sbin/modprobe --show-depends "$@") || exit
case $shown in install*) exec /usr/sbin/modprobe "$@" ;; *) echo "$shown" ;; esac
"""
DKMS_NAMES = {"open": "nvidia-current-open", "proprietary": "nvidia-current"}
LICENSES = {"open": "Dual MIT/GPL", "proprietary": "NVIDIA"}
MISSING_HEADER = "linux/removed_in_this_kernel.h"


def base_root():
    return install.debian_root(
        "dkms", "trixie", INSTALLED, COMPONENTS, f"--customize-hook=chroot $1 sh -ec '{DOWNLOAD}'"
    )


class Debian:
    """A writable copy of the base root in `folder`, without a network.

    `kernel` is the release that has headers, and `driver` the version in the archive.
    """

    def __init__(self, folder):
        self.folder, self.base = folder, base_root()
        self.kernel = next((self.base / "usr/lib/modules").iterdir()).name
        self.driver = next((self.base / "srv/debs").glob("libcuda1_*")).name.split("_")[1].partition("-")[0]
        for name in ("upper", "work", "root"):
            (folder / name).mkdir(exist_ok=True)
        self.write("/etc/apt/sources.list", "deb [trusted=yes] file:/srv/debs ./\n")
        self.write("/etc/initramfs-tools/update-initramfs.conf", "update_initramfs=no\n")
        self.write("/usr/local/sbin/modprobe", MODPROBE.format(kernel=self.kernel))
        self.write("/usr/src/quick.mk", QUICK_MAKEFILE)
        self.check("chmod +x /usr/local/sbin/modprobe; apt-get update")
        for flavour in DKMS_NAMES:
            self.set_build(flavour, fails=False)

    def add_programs(self, *packages):
        """Add the files of these packages, without configuring them."""
        self.base = f"{install.debian_layer(packages[0], self.base, 'trixie', *packages)}:{self.base}"

    def set_build(self, flavour, fails):
        """Decide whether a flavour's module compiles."""
        flags = f"'CFLAGS=-include {MISSING_HEADER}'" if fails else ""
        command = f"make -f /usr/src/quick.mk VERSION=$PACKAGE_VERSION 'LICENSE={LICENSES[flavour]}' {flags}"
        self.write(f"/etc/dkms/{DKMS_NAMES[flavour]}.conf", f'MAKE[0]="{command}"\n')

    def kill_dpkg_in_build(self, flavour):
        """Configure the pending packages, and end every process once the flavour's build has begun."""
        self.write(f"/etc/dkms/{DKMS_NAMES[flavour]}.conf", 'MAKE[0]="touch /tmp/building; sleep 600"\n')
        self.check("dpkg --configure -a & timeout 120 sh -c 'until [ -e /tmp/building ]; do sleep 0.1; done'")

    def offer_empty_package(self, name):
        control = f"Package: {name}\nVersion: 1\nArchitecture: all\nMaintainer: tests\nDescription: empty\n"
        self.write("/tmp/empty/DEBIAN/control", control)
        self.check(
            "cd /srv/debs; mkdir more; dpkg-deb --build /tmp/empty more; dpkg-scanpackages more >>Packages; "
            "apt-get update"
        )

    def run(self, *argv, stdin=""):
        namespaces = ("--mount", "--net", "--pid", "--fork", "--kill-child")
        enter = ("unshare", *namespaces, "sh", "-c", ENTER, "enter", self.folder, self.base)
        return subprocess.run(
            [*enter, *argv], env=ENVIRONMENT, input=stdin, capture_output=True, text=True, timeout=3600, check=False
        )

    def check(self, script, stdin=""):
        """Run a shell line that must succeed, and return its output."""
        done = self.run("sh", "-ec", script, stdin=stdin)
        assert done.returncode == 0, f"{script} exited with {done.returncode}:\n{done.stdout}{done.stderr}"
        return done.stdout

    def write(self, path, text):
        self.check(f"mkdir -p $(dirname {path}); cat >{path}", text)
