# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Build the guest's disk with mmdebstrap and `mke2fs -d`, without a loop device or a mount."""

from __future__ import annotations

import lzma
import shutil
import uuid
from pathlib import Path

from tests.lab.labvm import grub, recipe, workshop
from tests.real import install
from tests.real.systemd import apt_repository, nvidia_packages


def build():
    """Return the cached folder with disk.img, vmlinuz, the ssh key `id` and known_hosts."""
    install.system_packages("e2fsprogs", "openssh-client", "qemu-system-x86")
    debian = _debian()
    [kernel] = (path.name.removeprefix("vmlinuz-") for path in (debian / "boot").glob("vmlinuz-*"))
    contents, bus_module = workshop.compile_driver(kernel)
    packages = nvidia_packages.nvidia_repository(contents)

    def assemble(folder):
        root = folder / "root"
        install.run("cp", "--archive", debian, root)
        _trim_modules(root / "usr/lib/modules" / kernel)
        write(root, f"/usr/lib/modules/{kernel}/extra/lab_gpus.ko", bus_module)
        install.run("chroot", root, "depmod", kernel)
        apt_repository.publish(packages, root / recipe.REPOSITORY.lstrip("/"), "NVIDIA")
        write(root, recipe.JOB, contents.daemon).chmod(0o755)
        configure(root)
        create_keys(root, folder)
        shutil.copy(root / "boot" / f"vmlinuz-{kernel}", folder / "vmlinuz")
        _write_disk(root, kernel, folder / "disk.img")
        shutil.rmtree(root)

    code = [Path(module.__file__).read_text() for module in (recipe, grub, apt_repository)]
    return install.cached("lab-image", (debian.name, packages, bus_module, Path(__file__).read_text(), code), assemble)


def _debian():
    """Return the cached root with the packages. The initramfs is configured first, so that it is built only once."""
    wanted = "\\n".join(recipe.INITRAMFS_MODULES)
    hook = (
        'mkdir -p "$1/etc/initramfs-tools/conf.d" "$1/usr/share/initramfs-tools/modules.d" && '
        'printf "MODULES=list\\nCOMPRESSLEVEL=1\\n" >"$1/etc/initramfs-tools/conf.d/lab" && '
        f'printf "{wanted}\\n" >"$1/usr/share/initramfs-tools/modules.d/lab"'
    )
    modules = (*recipe.NO_MODULES, *(f"drivers/{name}" for name in recipe.NO_DRIVERS))
    excluded = (
        *(f"/usr/lib/modules/*/kernel/{name}/*" for name in modules),
        *(f"/usr/share/initramfs-tools/{name}" for name in recipe.NOT_IN_INITRAMFS),
    )
    options = (f"--essential-hook={hook}", *(f"--dpkgopt=path-exclude={pattern}" for pattern in excluded))
    return install.debian_root("lab-root", recipe.SUITE, recipe.PACKAGES, *options)


def write(root, name, content):
    path = root / name.lstrip("/")
    path.parent.mkdir(parents=True, exist_ok=True)
    path.unlink(missing_ok=True)
    path.write_bytes(content.encode() if isinstance(content, str) else content)
    return path


def _trim_modules(folder):
    """Keep only the recipe's modules and their dependencies, and decompress the large ones."""
    lines = [line.replace(":", "").split() for line in (folder / "modules.dep").read_text().splitlines()]
    needs = {Path(files[0]).name.partition(".")[0]: files for files in lines}
    kept = {folder / file for name in recipe.MODULES for file in needs[name]}
    for path in (folder / files[0] for files in lines):
        if path not in kept:
            path.unlink()
        elif path.suffix == ".xz" and path.stat().st_size > recipe.LARGE_MODULE:
            path.with_suffix("").write_bytes(lzma.decompress(path.read_bytes()))
            path.unlink()


def configure(root):
    for name in recipe.IDLE_PROGRAMS:
        (root / name.lstrip("/")).unlink(missing_ok=True)
    # With a machine id, systemd skips its first-boot setup.
    for name, text in {**recipe.FILES, "/etc/machine-id": f"{uuid.uuid4().hex}\n"}.items():
        write(root, name, text)
    install.run("chroot", root, "systemctl", "enable", "lab-network.service", "ssh.service")
    install.run("chroot", root, "systemctl", "mask", *recipe.MASKED)


def create_keys(root, folder):
    install.run("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", "lab", "-f", folder / "id")
    write(root, "/root/.ssh/authorized_keys", (folder / "id.pub").read_text())
    (folder / "known_hosts").write_text(f"* {(root / 'etc/ssh/ssh_host_ed25519_key.pub').read_text()}")


def _write_disk(root, kernel, disk):
    write(root, "/boot/grub/grub.cfg", grub.first_menu(kernel, recipe.ROOT_DEVICE, recipe.KERNEL_ARGUMENTS))
    grub.install_modules(root)
    core = grub.core_image(root)
    size = recipe.DISK_BYTES - recipe.PARTITION_START
    with disk.open("wb") as stream:
        stream.truncate(recipe.DISK_BYTES)
    layout = f"offset={recipe.PARTITION_START},lazy_itable_init=0"
    install.run("mke2fs", "-q", "-F", "-t", "ext4", "-m", "0", "-E", layout, "-d", root, disk, f"{size // 1024}k")
    boot = (root / "usr/lib/grub" / grub.PLATFORM / "boot.img").read_bytes()
    grub.write_loader(disk, boot, core, recipe.PARTITION_START, size)
