# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The server's apt repositories. Debian's packages keep their relations and scripts, but lose their bulk."""

from __future__ import annotations

import lzma
import re
import shutil
import tempfile
from pathlib import Path

from tests.lab.server import workshop
from tests.real import install
from tests.real.nvidia import cuda_library
from tests.real.systemd import apt_repository, nvidia_packages

MODULES = (
    *("autofs4", "crc32c_generic", "efivarfs", "ext4", "nls_ascii", "nls_cp437", "nouveau", "overlay"),
    *("vfat", "virtio-rng", "virtio_blk", "virtio_net"),
)
UNUSED = (
    *("usr/src/nvidia-*/*/", "usr/src/linux-headers-*/arch/*/", "usr/src/linux-headers-*/include/*/"),
    "usr/lib/linux-kbuild-*/tools/*/",
)
EMPTIED = ("**/gsp_*.bin", "usr/src/linux-headers-*/vmlinux")
METAPACKAGES = ("linux-image-amd64", "linux-headers-amd64")
# NVIDIA's programs create the GPU's device nodes on first use.
CREATE_NODES = b"#!/bin/sh\n[ ! -e /proc/driver/nvidia ] || nvidia-modprobe -c 0 -c 255\n"
WITHOUT_NVLINK = b'[ "$1" != nvlink ] || exit 0\n'
SIGN = """
export GNUPGHOME=$(mktemp -d)
trap 'gpgconf --kill all; rm -rf "$GNUPGHOME"' EXIT
gpg --batch --passphrase= --quick-generate-key mirror@example.com rsa2048 sign never
gpg --armor --export >key.asc
gpg --with-colons --fingerprint | awk -F: '$1 == "fpr" { printf "%s", $10 }' >fingerprint
gpg --clearsign --output InRelease Release
"""


def build():
    """Return the cached folder with the repositories.

    They are `debian`, `updates` (the newer kernel), `next-driver` and `mirror` (NVIDIA's).
    """
    parts = workshop.parts()
    toolkit = nvidia_packages.toolkit()
    smi = (nvidia_packages.PROGRAMS / "nvidia-smi").read_bytes()
    stand_ins = {
        "usr/lib/nvidia/current/nvidia-smi": CREATE_NODES + WITHOUT_NVLINK + smi,
        "usr/lib/*/nvidia/current/libcuda.so.*.*": (cuda_library.build() / "libcuda.so.1").read_bytes(),
        "usr/bin/nvidia-persistenced": CREATE_NODES + b"/usr/libexec/nvidia-persistenced &\n",
        **dict.fromkeys(EMPTIED, b""),
    }

    def publish(folder):
        install.system_packages("dpkg-dev", "gpg", "gpg-agent")
        _publish_debian(parts / "debs", folder, stand_ins)
        apt_repository.publish([toolkit], folder / "mirror", "NVIDIA")
        install.run("sh", "-ec", SIGN, cwd=folder / "mirror")

    return install.cached("lab-server-archive", (parts.name, toolkit, stand_ins, Path(__file__).read_text()), publish)


def driver_version():
    return _version("libcuda1").partition("-")[0]


def next_driver_version():
    """Return a later version of the same length, which can replace the other in any file."""
    return driver_version()[:-2] + "99"


def mirror():
    """Return the value of `repository` for the mirror."""
    folder = build() / "mirror"
    return {
        "url": "file:///srv/lab/mirror",
        "key": (folder / "key.asc").read_text(),
        "fingerprint": (folder / "fingerprint").read_text(),
    }


def _version(package):
    [deb] = (workshop.parts() / "debs").glob(f"{package}_*")
    return deb.name.split("_")[1]


def _publish_debian(debs, folder, stand_ins):
    older, newer = workshop.kernels()
    old_version = _version(f"linux-image-{older}")
    new_version = _version(f"linux-image-{newer}")
    repositories = debian, updates, next_driver = [folder / name for name in ("debian", "updates", "next-driver")]
    for repository in repositories:
        repository.mkdir()
    for deb in debs.iterdir():
        name, version, _ = deb.name.split("_")
        with tempfile.TemporaryDirectory() as scratch:
            tree = Path(scratch, "tree")
            install.run("dpkg-deb", "--raw-extract", deb, tree)
            _trim(tree, stand_ins)
            install.run("dpkg-deb", "-Znone", "--build", tree, updates if version == new_version else debian)
            if name in METAPACKAGES:  # Debian's archive keeps only the newest
                control = tree / "DEBIAN/control"
                control.write_text(control.read_text().replace(newer, older).replace(new_version, old_version))
                install.run("dpkg-deb", "-Znone", "--build", tree, debian)
            elif version.startswith(driver_version()):
                _renumber(tree, driver_version(), next_driver_version())
                install.run("dpkg-deb", "-Znone", "--build", tree, next_driver)
    for repository in repositories:
        (repository / "Packages").write_text(install.run("dpkg-scanpackages", ".", cwd=repository))


def _renumber(tree, old, new):
    """Replace a version in the names, the links and the contents of a package's files."""
    for path in sorted(tree.rglob("*"), reverse=True):
        if path.is_symlink():
            target = str(path.readlink()).replace(old, new)
            path.unlink()
            path.symlink_to(target)
        elif path.is_file():
            path.write_bytes(path.read_bytes().replace(old.encode(), new.encode()))
        path.rename(path.with_name(path.name.replace(old, new)))


def _trim(tree, stand_ins):
    for pattern in UNUSED:
        for path in list(tree.glob(pattern)):
            if path.is_dir() and not path.is_symlink():
                shutil.rmtree(path)
    for pattern, content in stand_ins.items():
        for path in tree.glob(pattern):
            path.write_bytes(content)
    for folder in tree.glob("usr/lib/modules/*/kernel"):
        _trim_modules(folder)
        shutil.copy(workshop.parts() / "modules" / folder.parent.name / "lab_gpus.ko", folder)


def _trim_modules(folder):
    """Keep MODULES and their dependencies. They keep Debian's signature when they are decompressed."""
    files = {path.name.removesuffix(".ko.xz"): path for path in folder.rglob("*.ko.xz")}
    wanted = list(MODULES)
    while wanted:
        path = files[wanted.pop()]
        content = lzma.decompress(path.read_bytes())
        path.with_suffix("").write_bytes(content)
        dependencies = re.search(rb"\0depends=([^\0]*)", content)[1].decode()
        wanted += filter(None, dependencies.split(","))
    install.run("find", folder, "(", "-name", "*.ko.xz", "-o", "-empty", ")", "-delete")
