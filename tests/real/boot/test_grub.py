# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Boot arguments with the real update-grub and grub-mkconfig."""

from __future__ import annotations

import re

import pytest

from tests.real.boot.hosts import InMemory, Simulated
from tests.unit.fakes.boot_machines import FIRST, SECOND

DEFAULT = "/etc/default/grub"
IOMMU = ["amd_iommu=on", "iommu=pt"]
GRUB_PROBE = """case "$*" in
*=device*) echo /dev/vda1;;
*=fs_uuid*|*=partuuid*) echo 5b0c;;
*=fs*) echo ext2;;
esac"""
# Each of these gives the kernel audit=1.
SHAPES = {
    "plain": 'GRUB_CMDLINE_LINUX="audit=1"\n',
    "default-only": 'GRUB_CMDLINE_LINUX_DEFAULT="audit=1"\n',
    "exported": "export GRUB_CMDLINE_LINUX='audit=1'",
    "continued": 'GRUB_CMDLINE_LINUX=audit=1\nGRUB_CMDLINE_LINUX="${GRUB_CMDLINE_LINUX} quiet"\n',
    "dead-branch": 'GRUB_CMDLINE_LINUX="audit=1"\nif false; then\nGRUB_CMDLINE_LINUX="quiet"\nfi\n',
    "sourced-only": ". /etc/default/site\n",
    "sourced-later": 'GRUB_CMDLINE_LINUX="quiet"\n. /etc/default/site\n',
}


@pytest.fixture
def grub(real):
    real.install_script("/usr/sbin/grub-probe", GRUB_PROBE)
    real.shell("mkdir /boot/grub; cd /etc/grub.d; rm 05_* 2* 3* 4*")
    real.write("/proc/cmdline", "BOOT_IMAGE=/boot/vmlinuz ro\n")
    real.write(f"/boot/vmlinuz-{FIRST}", "image")
    return real


def command_lines(host):
    """Return the arguments after `ro` of each entry: the default entry first, a recovery entry last."""
    lines = re.findall(r"^\s*linux\s+/boot/\S+ \S+ ro\b(.*)$", host.read("/boot/grub/grub.cfg"), re.MULTILINE)
    return [line.split() for line in lines]


@pytest.mark.parametrize(
    ("tool", "shape"),
    [
        ("update-grub", "sourced-later"),
        *(("grub-mkconfig", shape) for shape in list(SHAPES)[::2]),
        *(pytest.param("grub-mkconfig", shape, marks=pytest.mark.matrix) for shape in list(SHAPES)[1::2]),
    ],
)
def test_arguments_survive_the_next_kernel_and_are_removed(grub, tool, shape):
    """Without update-grub, as on SUSE, the arguments go into /etc/default/grub itself."""
    if tool != "update-grub":
        grub.run("rm", "/usr/sbin/update-grub")
    grub.write("/etc/default/site", SHAPES["plain"])
    grub.write(DEFAULT, SHAPES[shape])
    assert grub.converge("iommu", {}).error is None

    grub.write(f"/boot/vmlinuz-{SECOND}", "image")
    grub.run("grub-mkconfig", "-o", "/boot/grub/grub.cfg")
    lines = command_lines(grub)
    assert "audit=1" in lines[0]
    assert [[word for word in line if "iommu" in word] for line in lines] == [IOMMU] * 5
    assert grub.converge("iommu", {}).steps == []

    assert grub.converge("iommu", None).error is None
    assert command_lines(grub) == [[word for word in line if word not in IOMMU] for line in lines]
    assert grub.read(DEFAULT).rstrip("\n") == SHAPES[shape].rstrip("\n")


def test_a_repeated_key_keeps_its_order_in_a_line_that_others_edit(grub):
    """The semicolon's quotes cannot go into the administrator's single-quoted assignment."""
    grub.run("rm", "/usr/sbin/update-grub")
    before = "GRUB_CMDLINE_LINUX='console=ttyS0 audit=1'\n"
    grub.write(DEFAULT, before)
    settings = {"arguments": ["console=tty0", "console=ttyS0", "pci=disable_acs_redir=1:0.0;2:0.0"]}
    assert grub.converge("kernel_arguments", settings).pending == ["RebootRequired"]
    assert command_lines(grub)[0] == ["console=tty0", "console=ttyS0", "audit=1", "pci='disable_acs_redir=1:0.0;2:0.0'"]
    assert grub.converge("kernel_arguments", settings).steps == []
    assert grub.converge("kernel_arguments", None).error is None
    assert command_lines(grub)[0] == ["console=ttyS0", "audit=1"]
    assert grub.read(DEFAULT) == before


def test_an_argument_follows_the_values_of_the_image_and_of_a_later_drop_in(grub):
    grub.write(DEFAULT, 'GRUB_CMDLINE_LINUX_DEFAULT="mitigations=auto"\n')
    kdump = 'GRUB_CMDLINE_LINUX_DEFAULT="$GRUB_CMDLINE_LINUX_DEFAULT crashkernel=512M-:192M"\n'
    grub.write("/etc/default/grub.d/kdump-tools.cfg", kdump)
    site, ours = ["mitigations=auto", "crashkernel=512M-:192M"], ["mitigations=off", "crashkernel=1G"]
    assert grub.converge("kernel_arguments", {"arguments": ours}).pending == ["RebootRequired"]
    assert command_lines(grub)[0] == [*ours, *site, *ours]
    assert grub.converge("kernel_arguments", {"arguments": ours}).steps == []
    assert grub.converge("kernel_arguments", None).error is None
    assert command_lines(grub)[0] == site


@pytest.fixture(params=["real", "in-memory", "simulated"])
def any_grub(request, tmp_path):
    if request.param == "real":
        return request.getfixturevalue("grub")
    return InMemory("grub") if request.param == "in-memory" else Simulated(tmp_path / "host", "debian")


def test_contract_a_shell_reads_the_settings_and_default_arguments_come_last(any_grub):
    host = any_grub
    host.write(DEFAULT, 'X=b\nexport GRUB_CMDLINE_LINUX="a $X"\nif false; then\nGRUB_CMDLINE_LINUX=never\nfi\n')
    host.write("/etc/default/grub.d/50-cloudimg-settings.cfg", "GRUB_CMDLINE_LINUX_DEFAULT='last'\n")
    host.write("/etc/default/grub.d/90-site.cfg", 'GRUB_CMDLINE_LINUX="${GRUB_CMDLINE_LINUX} c"\n')
    host.write("/etc/default/grub.d/99-site.cfg.bak", "GRUB_CMDLINE_LINUX=never\n")
    host.run("update-grub")
    lines = command_lines(host)
    assert lines[0] == ["a", "b", "c", "last"]
    assert lines[-1][0] == "single"
    assert lines[-1][-3:] == ["a", "b", "c"]
