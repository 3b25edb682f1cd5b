# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Build the server's disk: an EFI partition with shim and signed GRUB, a small /boot, and the root."""

from __future__ import annotations

import shutil
from pathlib import Path

from tests.lab.labvm import image, recipe
from tests.lab.server import archive, workshop
from tests.real import install

MIB = 1024**2
EFI, BOOT, ROOT = range(1, 33), range(33, 161), range(161, 4096)  # in MiB
LOADERS = {
    "BOOTX64.EFI": "usr/lib/shim/shimx64.efi.signed",
    "mmx64.efi": "usr/lib/shim/mmx64.efi.signed",
    "grubx64.efi": "usr/lib/grub/x86_64-efi-signed/grubx64.efi.signed",
}
FIND_MENU = "set root=hd0,gpt2\nset prefix=($root)/grub\nconfigfile $prefix/grub.cfg\n"
FILES = {
    "/etc/apt/sources.list": "deb [trusted=yes] file:/srv/lab/debian ./\n",
    "/etc/apt/apt.conf.d/lab": "APT::Install-Recommends false;\n",
    "/etc/fstab": "/dev/vda3 / ext4 defaults\n/dev/vda2 /boot ext4 defaults\n/dev/vda1 /boot/efi vfat defaults\n",
    # The firmware's console is the serial port already.
    "/etc/default/grub": recipe.GRUB_DEFAULTS.replace("GRUB_TERMINAL=serial", "GRUB_TERMINAL=console"),
    "/etc/initramfs-tools/conf.d/lab": "MODULES=list\nCOMPRESSLEVEL=1\n",
    "/etc/initramfs-tools/modules": "".join(f"{name}\n" for name in recipe.INITRAMFS_MODULES),
    # NVIDIA's own module would compile for hours, and would not load without a GPU.
    "/etc/dkms/nvidia-current.conf": 'MAKE[0]="cp /srv/lab/modules/$kernelver/nvidia*.ko ."\n',
    "/etc/sudoers.d/admin": "admin ALL=(ALL) NOPASSWD: ALL\n",
}
INSTALL = f"""
(cd /usr/share/initramfs-tools; rm -f {" ".join(recipe.NOT_IN_INITRAMFS)})
apt-get update
apt-get --yes install linux-image-amd64
useradd --create-home --password '*' admin
install -D --owner admin /root/.ssh/authorized_keys /home/admin/.ssh/authorized_keys
"""


def build():
    """Return the cached folder with disk.img, vmlinuz, the ssh key `id` and known_hosts."""
    install.system_packages("dosfstools", "e2fsprogs", "fdisk", "mtools", "openssh-client", "qemu-system-x86")
    repositories = archive.build()
    kernel = workshop.kernels()[0]

    def assemble(folder):
        root = folder / "root"
        install.run("cp", "--archive", workshop.base_root(), root)
        shutil.copytree(repositories, root / "srv/lab")
        shutil.copytree(workshop.parts() / "modules", root / "srv/lab/modules")
        shutil.copy(workshop.parts() / "client", root / "usr/libexec/nvidia-persistenced")
        image.configure(root)
        image.create_keys(root, folder)
        for name, text in FILES.items():
            image.write(root, name, text)
        workshop.run_in(root, INSTALL)
        shutil.copy(root / f"boot/vmlinuz-{kernel}", folder / "vmlinuz")
        image.write(root, "/boot/grub/grub.cfg", _first_menu(kernel))
        _write_disk(root, folder / "disk.img")
        shutil.rmtree(root)

    code = [Path(name).read_text() for name in (__file__, image.__file__, recipe.__file__)]
    return install.cached("lab-server-disk", (repositories.name, code), assemble)


def _first_menu(kernel):
    return f"linux /vmlinuz-{kernel} root=/dev/vda3 ro {recipe.KERNEL_ARGUMENTS}\ninitrd /initrd.img-{kernel}\nboot\n"


def _write_disk(root, disk):
    with disk.open("wb") as stream:
        stream.truncate((ROOT.stop + 1) * MIB)
    table = (f"{part.start}MiB,{len(part)}MiB,{kind}\n" for part, kind in ((EFI, "U"), (BOOT, "L"), (ROOT, "L")))
    install.run("sfdisk", "--label", "gpt", disk, input="".join(table))
    _write_efi(root, disk)
    (root / "boot/efi").mkdir(exist_ok=True)
    _write_ext4(root / "boot", disk, BOOT)
    shutil.rmtree(root / "boot")
    (root / "boot").mkdir()
    _write_ext4(root, disk, ROOT)


def _write_efi(root, disk):
    install.run("mkfs.vfat", "-F", "16", "-s", "4", "--offset", EFI.start * MIB // 512, disk, len(EFI) * 1024)
    with_image = ("-i", f"{disk}@@{EFI.start * MIB}")
    install.run("mmd", *with_image, "::EFI", "::EFI/BOOT", "::EFI/debian")
    for name, source in LOADERS.items():
        install.run("mcopy", *with_image, root / source, f"::EFI/BOOT/{name}")
    install.run("mcopy", *with_image, "-", "::EFI/debian/grub.cfg", input=FIND_MENU)


def _write_ext4(tree, disk, part):
    layout = f"offset={part.start * MIB},lazy_itable_init=0,nodiscard"
    install.run("mke2fs", "-q", "-F", "-t", "ext4", "-m", "0", "-E", layout, "-d", tree, disk, f"{len(part)}M")
