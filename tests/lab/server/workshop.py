# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Download Debian's driver and two kernels, and compile the lab's modules for both, in a throwaway root."""

from __future__ import annotations

import shutil

from tests.lab.labvm import recipe
from tests.lab.labvm.workshop import SOURCES
from tests.real import install
from tests.real.container_init import DROPPED
from tests.real.dkms.debian import ENVIRONMENT, OFFERED

PACKAGES = (
    *("adduser", "dbus", "dkms", "grub-efi-amd64-signed", "grub2-common", "initramfs-tools", "iproute2", "kmod"),
    *("libc6-dev", "mokutil", "needrestart", "openssh-server", "openssl", "pciutils", "procps", "python3"),
    *("gcc", "pahole", "shim-signed", "sudo", "systemd-sysv", "udev", "zstd"),
)
DOWNLOAD = rf"""
sed -i 's/ main$/ main contrib non-free non-free-firmware/' /etc/apt/sources.list
apt-get update
apt-cache pkgnames linux-headers- | sed -n 's/^linux-headers-\(.*[0-9]-amd64\)$/\1/p' | sort -V | tail -2 >kernels
[ "$(wc -l <kernels)" = 2 ] || {{ echo "The mirror has the headers of fewer than two kernels." >&2; exit 1; }}
apt-get --yes --download-only --no-install-recommends install {" ".join(OFFERED)} \
    linux-image-amd64 linux-headers-amd64 $(sed 's/.*/linux-image-& linux-headers-&/' kernels)
mkdir debs
mv /var/cache/apt/archives/*.deb debs
"""
# The firmware trusts Microsoft's keys, and the key that signs only lab_gpus, which stands in for hardware.
FIRMWARE = """
apt-get --yes --no-install-recommends install ovmf python3-virt-firmware
openssl req -x509 -newkey rsa:2048 -nodes -days 36500 -subj '/CN=Lab hardware' -keyout /tmp/key -out /tmp/certificate
cp /usr/share/OVMF/OVMF_CODE_4M.secboot.fd code.fd
cp /usr/share/OVMF/OVMF_VARS_4M.fd plain.fd
owner=605dab50-e046-4300-abb6-3dd810dd8b23
virt-fw-vars --input /usr/share/OVMF/OVMF_VARS_4M.ms.fd --output secure.fd --add-mok $owner /tmp/certificate
"""
COMPILE = """
for deb in debs/linux-headers-* debs/linux-kbuild-*; do dpkg-deb --extract $deb /; done
version=$(dpkg-deb --field debs/libcuda1_* Version)
gcc -O1 -o client /tmp/driver/client.c
cp /tmp/driver/nvidia-drm.c /tmp/driver/nvidia-peermem.c
for kernel in $(cat kernels); do
    headers=/usr/src/linux-headers-$kernel
    cp -r /tmp/driver /tmp/$kernel
    make -s -j2 -C $headers M=/tmp/$kernel LAB_VERSION=${version%-*} LAB_OPEN=0 CONFIG_DEBUG_INFO_BTF_MODULES= \
        LAB_MODULES='lab_gpus nvidia nvidia-uvm nvidia-modeset nvidia-drm nvidia-peermem' modules
    strip --strip-debug /tmp/$kernel/*.ko
    $headers/scripts/sign-file sha256 /tmp/key /tmp/certificate /tmp/$kernel/lab_gpus.ko
    install -D -m 644 -t modules/$kernel /tmp/$kernel/*.ko
done
"""


def base_root():
    return install.debian_root("lab-server-root", recipe.SUITE, PACKAGES)


def run_in(root, script):
    """Run a shell script in a root. Its mounts and processes end with it, and it cannot load a module."""
    namespaces = ("unshare", "--pid", "--fork", "--kill-child", "--mount")
    enter = f'mount -t proc -o ro proc "$0/proc"; exec setpriv --bounding-set {DROPPED} chroot "$0" sh -ec "$1"'
    return install.run(*namespaces, "sh", "-ec", enter, root, script, env=ENVIRONMENT)


def parts():
    """Return the cached folder with `debs`, `modules`, the firmware's files, and the list `kernels`, older first."""
    base = base_root()
    script = f"mkdir /out; cd /out\n{DOWNLOAD}{FIRMWARE}{COMPILE}"

    def build(folder):
        root = folder / "root"
        install.run("cp", "--archive", base, root)
        shutil.copytree(SOURCES, root / "tmp/driver")
        run_in(root, script)
        for path in (root / "out").iterdir():
            path.rename(folder / path.name)
        shutil.rmtree(root)

    sources = [path.read_text() for path in sorted(SOURCES.iterdir())]
    return install.cached("lab-server-parts", (base.name, script, sources), build)


def kernels():
    """Return the releases of the older and the newer kernel."""
    return (parts() / "kernels").read_text().split()
