# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A newly installed Debian 13 server with one GPU, in a container with sshd, and the local mirror that it uses.

What takes apt and update-initramfs their time is real: Debian's whole index, and the modules of its kernel. NVIDIA's
packages are small stand-ins with prebuilt modules, and modprobe only records what it would load.
"""

from __future__ import annotations

import os
import re
import shutil
import tempfile
from contextlib import contextmanager
from pathlib import Path

from tests.real import code_cache, install
from tests.real.container import PACKAGES, Container, base_root, wait_until
from tests.real.systemd import gpu_container
from tests.real.systemd.nvidia_packages import PROGRAMS

MIRROR = "http://127.0.0.1:8000"  # in the server's own network namespace
CALLS = "/run/calls"  # has a line for each call of these programs
LOGGED = ("/usr/bin/apt-get", "/usr/bin/apt-cache", "/usr/sbin/update-initramfs")
LOGGER = '#!/bin/sh\necho "${{0##*/}} $*" >>{log}\nexec {program} "$@"\n'

# The container runs on this machine's kernel, so Debian's takes its name.
INSTALL_KERNEL = """set -e
cd "$1"
mkdir -p usr/lib/modules
cp -a {kernel}/usr/lib/modules/* usr/lib/modules/{release}
cp {kernel}/boot/vmlinuz-* boot/vmlinuz-{release}
cp {kernel}/boot/config-* boot/config-{release}
chroot . depmod {release}
chroot . update-initramfs -c -k {release}
"""
HOOKS = "/etc/initramfs-tools/hooks"
HOOK = '#!/bin/sh\n[ "$1" != prereqs ] || exit 0\n. /usr/share/initramfs-tools/hook-functions\n{}\n'
LOG_BUILD = HOOK.format(f"echo mkinitramfs $version >>{CALLS}")  # also when a package's script starts the build
ADD_NOUVEAU = HOOK.format("manual_add_modules nouveau")
INITRAMFS = f"/boot/initrd.img-{os.uname().release}"
# mkinitramfs does not search /usr/local, so it still gets the real modprobe.
MODPROBE = """#!/bin/sh -e
for module; do :; done
case "$*" in
    *--dry-run*) exec /usr/sbin/modprobe "$@" ;;
    *nvidia*) exec /opt/modprobe "$@" ;;
esac
/usr/sbin/modprobe --dry-run "$module"
mkdir -p "/sys/module/$module/holders"
echo live >"/sys/module/$module/initstate"
"""
SERVE = "python3 -m http.server --bind 127.0.0.1 --directory /srv/mirror 8000"
START = f"""
useradd --create-home --password '*' bench
echo 'bench ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/bench
mkdir /home/bench/.ssh && cat >/home/bench/.ssh/authorized_keys
echo 'deb {MIRROR}/debian trixie main' >/etc/apt/sources.list
echo 'Acquire::Languages "none"; Acquire::By-Hash "no";' >/etc/apt/apt.conf.d/mirror
printf '[Service]\\nExecStart={SERVE}\\n[Install]\\nWantedBy=multi-user.target\\n' >/etc/systemd/system/mirror.service
systemctl enable --quiet --now mirror
"""


def root():
    """Return the cached root of such a server."""
    kernel = install.debian_layer("bench-kernel", base_root(), "trixie", "linux-image-amd64")
    hook = INSTALL_KERNEL.format(kernel=kernel, release=os.uname().release)
    packages = (*PACKAGES, "openssh-server", "initramfs-tools", "zstd")
    return install.debian_root("bench-server", "trixie", packages, f"--customize-hook={hook}")


def mirror():
    """Return the mirror's folder, with Debian's index in `debian` and a signed repository in `nvidia`."""
    nvidia = gpu_container.repositories() / "nvidia"

    def build(folder):
        for path in ("dists/trixie/InRelease", "dists/trixie/main/binary-amd64/Packages.xz"):
            copy = folder / "debian" / path
            copy.parent.mkdir(parents=True, exist_ok=True)
            install.run("/usr/lib/apt/apt-helper", "download-file", f"{install.mirror()}/{path}", copy)
        shutil.copytree(nvidia, folder / "nvidia")
        _sign(folder / "nvidia")

    return install.cached("bench-mirror", nvidia.name, build)


def _sign(folder):
    install.system_packages("gpg", "gpg-agent")
    with tempfile.TemporaryDirectory() as home:  # gpg's agent exits when its directory is removed
        gpg = ("gpg", "--homedir", home, "--batch", "--passphrase=")
        install.run(*gpg, "--quick-generate-key", "mirror@example.com", "rsa3072", "sign", "never")
        install.run(*gpg, "--clearsign", "--output", folder / "InRelease", folder / "Release")
        install.run(*gpg, "--armor", "--export", "--output", folder / "key.asc")
        listed = install.run(*gpg, "--with-colons", "--fingerprint")
    (folder / "fingerprint").write_text(re.search(r"(?m)^fpr:+(\w+):", listed)[1])


def repository():
    """Return NVIDIA's part of the mirror, as the setting `repository`."""
    folder = mirror() / "nvidia"
    return {
        "url": f"{MIRROR}/nvidia",
        "key": (folder / "key.asc").read_text(),
        "fingerprint": (folder / "fingerprint").read_text(),
    }


@contextmanager
def stock_server(public_key):
    """Start a server on which the account `bench` has this ssh key, and sudo."""
    binds = {"/srv/mirror": mirror(), f"{code_cache.SITE}/compiled.pth": os.devnull}  # a real host has no code cache
    with Container(root=str(root()), binds=binds, covered={"/proc/devices": gpu_container.DEVICES}) as server:
        server.run(gpu_container.SETUP.partition("rm /usr/sbin")[0])
        server.write("/opt/modprobe", (PROGRAMS / "modprobe").read_text(), 0o755)
        server.write("/usr/local/sbin/modprobe", MODPROBE, 0o755)
        for program in LOGGED:
            server.write(f"/usr/local/sbin/{Path(program).name}", LOGGER.format(log=CALLS, program=program), 0o755)
        server.write(f"{HOOKS}/log", LOG_BUILD, 0o755)
        server.run(START, stdin=public_key)
        wait_until(lambda: server.run("ss -Hltn sport 8000").stdout, "the mirror")
        yield server


def add_nouveau(server: Container) -> None:
    """Put nouveau into the server's initramfs and into every later one. The image is built once, and cached."""
    server.write(f"{HOOKS}/nouveau", ADD_NOUVEAU, 0o755)

    def build(folder: Path) -> None:
        server.run(f"/usr/sbin/update-initramfs -u && lsinitramfs {INITRAMFS} | grep /nouveau.ko && rm {CALLS}")
        shutil.copyfile(image, folder / "initrd")

    image = f"/proc/{server.pid}/root{INITRAMFS}"
    shutil.copyfile(install.cached("bench-nouveau", (root().name, ADD_NOUVEAU), build) / "initrd", image)
