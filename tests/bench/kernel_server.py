# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The stock server with Debian's previous kernel and GRUB's menu, and optionally a GPU with Debian's DKMS driver.

The packages and their hooks are real, and so is the build for a new kernel. A container cannot boot a kernel or load a
module, so it only reports the kernel that GRUB would start, and stand-ins show the module that modinfo finds for it.
"""

from __future__ import annotations

import os
import re
from pathlib import Path

from tests.bench import stock_server
from tests.real import install
from tests.real.boot.test_grub import GRUB_PROBE
from tests.real.container import Container
from tests.real.dkms import debian
from tests.real.systemd import gpu_container
from tests.real.systemd.nvidia_packages import PROGRAMS

MENU = "boot/grub/grub.cfg"
RELEASE = "/proc/sys/kernel/osrelease"
UNAME = f"""
#include <stdio.h>
#include <sys/syscall.h>
#include <sys/utsname.h>
#include <unistd.h>

int uname(struct utsname *name) {{
    int result = syscall(SYS_uname, name);
    FILE *file = fopen("{RELEASE}", "re");
    if (file) {{
        fscanf(file, "%64s", name->release);
        fclose(file);
    }}
    return result;
}}
"""
# The archive keeps earlier kernels, but not their metapackages.
PREPARE = """
echo "deb $1 trixie main contrib non-free non-free-firmware" >/etc/apt/sources.list
echo 'APT::Install-Recommends "false";' >/etc/apt/apt.conf.d/recommends
apt-get update
old=$(apt-cache pkgnames linux-image- | sed -n 's/^linux-image-\\(.*[0-9]-amd64\\)$/\\1/p' \
| sort -V | tail -2 | head -1)
install_old() {
    version=$(apt-cache show $1-$old | sed -n 's/^Version: //p')
    mkdir -p /tmp/$1/DEBIAN
    printf 'Package: %s\\nVersion: %s\\nDepends: %s\\nArchitecture: amd64\\nMaintainer: tests\\nDescription: old\\n' \\
        $1-amd64 $version $1-$old >/tmp/$1/DEBIAN/control
    dpkg-deb --build /tmp/$1
    apt-get --yes install /tmp/$1.deb
}
"""
# GRUB's hooks would skip a container.
ADD_KERNEL = f"""
rm -r /boot/* /usr/lib/modules/*
install_old linux-image
apt-get --yes install grub2-common
cat >/usr/sbin/grub-probe <<'END'
#!/bin/sh
{GRUB_PROBE}
END
sed -i 's/systemd-detect-virt --quiet --container/false/' /etc/kernel/*/zz-update-grub
mkdir -p /boot/grub
update-grub
"""
# Nothing measures the old kernel's module, so it is a stand-in.
ADD_DRIVER = f"""
install_old linux-headers
apt-get --yes install dkms
cat >/tmp/quick.mk <<'END'
{debian.QUICK_MAKEFILE}
END
echo 'MAKE[0]="make -f /tmp/quick.mk VERSION=$PACKAGE_VERSION LICENSE=NVIDIA"' >/etc/dkms/nvidia-current.conf
apt-get --yes install nvidia-kernel-dkms libnvidia-ml1
dkms install -k $old nvidia-current/$(ls /var/lib/dkms/nvidia-current | grep ^[0-9])
rm /etc/dkms/nvidia-current.conf
"""
# Debian 12's driver is an earlier branch. The real daemon would find no GPU.
ADD_OLD_DRIVER = ADD_DRIVER.replace(
    "apt-get --yes install nvidia-kernel-dkms libnvidia-ml1",
    """echo "deb [trusted=yes] $1 bookworm non-free non-free-firmware" >/etc/apt/sources.list.d/old.list
printf 'Package: *\\nPin: release n=bookworm\\nPin-Priority: 900\\n' >/etc/apt/preferences.d/old
apt-get update
apt-get --yes install nvidia-kernel-dkms libnvidia-ml1 nvidia-smi libcuda1 nvidia-cuda-mps nvidia-persistenced
ln -sf /dev/null /etc/systemd/system/nvidia-persistenced.service
rm /etc/apt/sources.list.d/old.list /etc/apt/preferences.d/old""",
)
DRIVERS = {"current": ADD_DRIVER, "old": ADD_OLD_DRIVER}
CLEAN = "apt-get clean; rm -r /var/lib/apt/lists/* /tmp/*"
LOAD_DRIVER = f"""#!/bin/sh -e
{gpu_container.SETUP.partition("rm /usr/sbin")[0]}
/opt/modprobe nvidia
/opt/modprobe nvidia-uvm
nvidia-modprobe -u -c 0
"""
GPU_SERVICE = """[Unit]
Before=ssh.service server.service
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/opt/load-driver
[Install]
WantedBy=multi-user.target
"""


def layers(driver=""):
    """Return the cached folders of the server's root, with the uppermost first. `driver` is a key of DRIVERS."""
    with_kernel = _add_layer("bench-old-kernel", [stock_server.root()], ADD_KERNEL)
    return _add_layer("bench-driver", with_kernel, DRIVERS[driver]) if driver else with_kernel


def _add_layer(name, below, commands):
    script = PREPARE + commands + CLEAN
    lower = ":".join(map(str, below))

    def build(folder):
        for part in ("upper", "work", "root"):
            (folder / part).mkdir()
        unshare = ("unshare", "--mount", "--pid", "--fork", "--kill-child")
        enter = (*unshare, "sh", "-c", debian.ENTER, "enter", folder, lower)
        install.run(*enter, "sh", "-ec", script, "sh", install.mirror(), env={**os.environ, **debian.ENVIRONMENT})

    return [install.cached(name, (lower, script), build) / "upper", *below]


def _uname_library():
    def build(folder):
        install.system_packages("gcc", "libc6-dev")
        install.run("gcc", "-shared", "-fPIC", "-o", folder / "uname.so", "-x", "c", "-", input=UNAME)

    return install.cached("bench-uname", UNAME, build) / "uname.so"


class KernelServer(Container):
    """A container in which `uname` and /proc show the first kernel that GRUB's menu had at the boot."""

    def __init__(self, folders: list[Path], binds):
        super().__init__(root=":".join(map(str, folders)), binds={**binds, "/opt/uname.so": _uname_library()})
        self._folders = folders

    def __enter__(self):
        super().__enter__()
        self.write("/etc/ld.so.preload", "/opt/uname.so\n")
        return self

    def start(self):
        menus = (folder / MENU for folder in (self.folder / "upper", *self._folders))
        menu = next(filter(Path.exists, menus)).read_text()
        entry = re.search(r"(?m)^\s*linux\s+(\S*/vmlinuz-(\S+).*)", menu)
        self.covered = {
            "/proc/cmdline": f"BOOT_IMAGE={entry[1]}\n",
            "/proc/devices": gpu_container.DEVICES,
            RELEASE: f"{entry[2]}\n",
        }
        super().start()


def add_gpu(server):
    """Load the running kernel's NVIDIA module, now and at every boot."""
    stand_ins = {"modprobe": "/opt", "nvidia-smi": "/usr/local/bin", "nvidia-modprobe": "/usr/local/bin"}
    for program, folder in stand_ins.items():
        server.write(f"{folder}/{program}", (PROGRAMS / program).read_text(), 0o755)
    server.write("/usr/local/sbin/modprobe", stock_server.MODPROBE, 0o755)
    server.run("ln -s modprobe /opt/rmmod; ln -s /opt/rmmod /usr/local/sbin/rmmod")
    server.write("/opt/load-driver", LOAD_DRIVER, 0o755)
    server.write("/etc/systemd/system/gpu.service", GPU_SERVICE)
    server.run("systemctl enable --quiet --now gpu; nvidia-smi -L")
