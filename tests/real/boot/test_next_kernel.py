# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The next kernel and unattended upgrades, with the real grub-mkconfig, bootctl, depmod, modinfo and apt-config."""

from __future__ import annotations

import base64
import json

from tests.real.boot.test_modprobe import module_file

OLD, NEW = "6.12.9-amd64", "6.12.10-amd64"
IMPORTS = """
import json
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics import next_boot
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import open_machine
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.unattended import find_upgrader
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.next_boot import check
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.boot.coming_default import coming_default
check.LOADED = "/proc/version"  # as if the driver were loaded
"""


def evaluate(real, expression):
    python = ("PYTHONPATH=/opt", "PYTHONPYCACHEPREFIX=/var/cache/bytecode", "python3", "-")
    return json.loads(real.run(*python, stdin=f"{IMPORTS}\nprint(json.dumps({expression}))"))


def facts(real):
    return tuple(evaluate(real, "next_boot.next_kernel_facts(open_machine())").values())


def install_kernels(real):
    for release in (OLD, NEW):
        real.write(f"/boot/vmlinuz-{release}", "kernel")
        real.shell('mkdir -p "/lib/modules/$1/updates"; depmod "$1" 2>/dev/null', release)


def install_module(real, release, name="nvidia"):
    module = base64.b64encode(module_file(f"name={name}", "version=580.95.05")).decode()
    real.shell('base64 -d >"$1"', f"/lib/modules/{release}/updates/{name}.ko", stdin=module)


def test_grub_and_the_module_index(real):
    install_kernels(real)
    install_module(real, OLD, "nvidia-current")
    real.run("depmod", OLD)
    # grub-probe needs a block device.
    real.install_script("/usr/sbin/grub-probe", 'case "$*" in *=device*) echo /dev/sda1;; *=fs*) echo ext2;; esac')
    real.write("/etc/default/grub", "GRUB_DEFAULT=saved\n")
    real.shell("mkdir -p /boot/grub; grub-mkconfig -o /boot/grub/grub.cfg")
    assert facts(real) == (NEW, False)
    real.run("grub-reboot", "1>2")
    assert facts(real) == (OLD, True)
    real.write("/etc/modprobe.d/nvidia.conf", "install nvidia modprobe -i nvidia-current-open $CMDLINE_OPTS\n")
    assert facts(real) == (OLD, False)  # Debian's alternative selects the other flavour
    real.run("rm", "/etc/modprobe.d/nvidia.conf")
    real.run("grub-set-default", "0")

    install_module(real, NEW)
    assert facts(real) == (NEW, False)  # modprobe would not find it either
    real.run("depmod", NEW)
    assert facts(real) == (NEW, True)
    real.run("rm", f"/lib/modules/{NEW}/updates/nvidia.ko")
    assert facts(real) == (NEW, False)


def test_systemd_boot(real):
    install_kernels(real)
    real.install_script(
        "/usr/local/sbin/bootctl", 'SYSTEMD_RELAX_ESP_CHECKS=1 SYSTEMD_ESP_PATH=/efi exec /usr/bin/bootctl "$@"'
    )
    for release in (OLD, NEW):
        real.write(f"/efi/linux/{release}/linux", "kernel")
        real.write(f"/efi/loader/entries/{release}.conf", f"linux /linux/{release}/linux\noptions ro\n")
    assert facts(real) == (NEW, False)
    real.write("/efi/loader/loader.conf", f"default {OLD}.conf\n")
    assert facts(real) == (OLD, False)

    problems = "check.check_next_boot(open_machine()).problems"
    real.shell('echo "initrd /linux/$1/initrd" >>/efi/loader/entries/$1.conf', OLD)
    assert "InitramfsMissing" in evaluate(real, problems)
    real.write(f"/efi/linux/{OLD}/initrd", "image")
    assert "InitramfsMissing" not in evaluate(real, problems)


def test_apt_s_configuration(real):
    real.install_script("/usr/bin/unattended-upgrade", "")
    assert evaluate(real, "find_upgrader(open_machine())") is None
    settings = (
        'APT::Periodic::Unattended-Upgrade "1";\nUnattended-Upgrade::Package-Blacklist {\n"nvidia-";\n// "lib";\n};'
    )
    real.write("/etc/apt/apt.conf.d/50local", settings)
    names = ["nvidia-driver", "libnvidia-ml1"]
    assert evaluate(real, f"list(map(find_upgrader(open_machine()).may_upgrade, {names}))") == [False, True]
