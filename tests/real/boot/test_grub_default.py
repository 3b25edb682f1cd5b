# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The default entry is the one that GRUB itself starts, before and after grub-mkconfig adds a kernel."""

from __future__ import annotations

import re

import pytest

from tests.real.boot.conftest import PACKAGES
from tests.real.boot.test_next_kernel import NEW, OLD, evaluate, facts, install_kernels
from tests.real.container import root_with

pytestmark = pytest.mark.matrix

MENU = "/boot/grub/grub.cfg"
COMING = "6.12.11-amd64"
# Ubuntu on ZFS begins its menu with such a function, for its snapshots.
FUNCTION = """cat <<'END'
function history {
    menuentry 'Revert' ${menuentry_id_option} 'revert' {
        linux "${1}" ro
    }
}
END"""


@pytest.fixture(scope="module")
def debian():
    return root_with("grub-emu", *PACKAGES, "grub-emu")


def started_by_grub(real):
    """Run the menu in GRUB's emulator, with entries that print their kernel instead of loading it."""
    menu = re.sub(r"(?m)^\s*linux\s+(\S+).*", r"echo STARTS \1; exit", real.read(MENU))
    real.write("/tmp/grub/grub.cfg", re.sub(r"(?m)^\s*(search|insmod|load_video$).*", "true", menu))
    output = real.shell("touch /tmp/map; timeout 30 grub-emu -m /tmp/map -r host -d /tmp/grub 2>&1 || true")
    started = re.search(r"STARTS \S*vmlinuz-([\w.-]+)", output)
    assert started, output
    return started[1]


@pytest.mark.parametrize(
    ("setting", "expected"),
    [
        ("GRUB_DEFAULT=0", COMING),
        ("GRUB_DEFAULT=1", COMING),
        ("GRUB_DEFAULT=9", COMING),
        ('GRUB_DEFAULT="1>2"', NEW),
        (f'GRUB_DEFAULT="1>GNU/Linux, with Linux {OLD}"', OLD),
        ('GRUB_DEFAULT="1>GNU/Linux, with Linux 6.1.0-removed"', COMING),
        (f'GRUB_DEFAULT="GNU/Linux, with Linux {OLD}"', COMING),
        ("GRUB_DEFAULT=2\nGRUB_DISABLE_SUBMENU=y", NEW),
    ],
)
def test_the_present_and_the_coming_default(real, setting, expected):
    install_kernels(real)
    real.install_script("/usr/sbin/grub-probe", 'case "$*" in *=device*) echo /dev/sda1;; *=fs*) echo ext2;; esac')
    real.shell("mkdir -p /boot/grub; cd /etc/grub.d; rm 05_* 2* 3* 4*")
    real.install_script("/etc/grub.d/09_history", FUNCTION)
    real.write("/etc/default/grub", f"GRUB_TIMEOUT=0\nGRUB_TERMINAL=console\n{setting}\n")
    real.run("grub-mkconfig", "-o", MENU)
    assert facts(real)[0] == started_by_grub(real)

    real.write(f"/boot/vmlinuz-{COMING}", "kernel")
    predicted = evaluate(real, "coming_default(open_machine()).image")
    real.run("grub-mkconfig", "-o", MENU)

    assert started_by_grub(real) == expected
    assert predicted == f"/boot/vmlinuz-{expected}"
