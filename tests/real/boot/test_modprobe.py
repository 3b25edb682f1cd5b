# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Module aliases, resolved by the real modprobe over an index that the real depmod built."""

from __future__ import annotations

import base64
import os
import struct

import pytest

from tests.real.boot.hosts import Simulated

RELEASE = os.uname().release
# Queries go to the real modprobe. A load asks it which files it would insert, and shows those in /sys/module.
MODPROBE = """
case "$*" in *--dry-run*) exec /usr/sbin/modprobe "$@";; esac
plan=$(/usr/sbin/modprobe --show-depends "$@") || exit
echo "$plan" | while read -r verb file options; do
    [ "$verb" = insmod ] || continue
    folder=/sys/module/$(basename "$file" .ko)
    mkdir -p $folder/parameters
    echo 0 >$folder/refcnt
    for option in $options; do echo "${option#*=}" >$folder/parameters/"${option%%=*}"; done
done"""


def module_file(*fields):
    """Return an ELF object with nothing but a .modinfo section."""
    names = b"\0.shstrtab\0.modinfo\0"
    info = "".join(f"{field}\0" for field in fields).encode()
    header = struct.pack("<4s3B9xHHI3QI6H", b"\x7fELF", 2, 1, 1, 1, 62, 1, 0, 0, 64, 0, 64, 0, 0, 64, 3, 1)
    sections = ((0, 0, 0, 0), (1, 3, 256, len(names)), (11, 1, 256 + len(names), len(info)))
    table = b"".join(struct.pack("<II16xQQ24x", *section) for section in sections)
    return header + table + names + info


@pytest.fixture
def host(real):
    folder = f"/lib/modules/{RELEASE}"
    real.write(f"{folder}/modules.builtin", "kernel/fs/ext4/ext4.ko\n")
    real.write(f"{folder}/modules.builtin.modinfo", "ext4.alias=ext3\0")
    content = base64.b64encode(module_file("name=nf_conntrack", "alias=ip_conntrack")).decode()
    real.shell('base64 -d >"$1/nf_conntrack.ko"; depmod', folder, stdin=content)
    real.install_script("/usr/local/sbin/modprobe", MODPROBE)
    real.install_script("/usr/local/sbin/rmmod", 'rm -r "/sys/module/$2"')
    return real


@pytest.mark.parametrize(("name", "loads"), [("ip_conntrack", True), ("site_tracker", True), ("ext3", False)])
def test_an_alias_converges(host, name, loads):
    host.write("/etc/modprobe.d/site.conf", "alias site-tracker nf_conntrack\n")
    settings = {"load": [name]}
    predicted = host.converge("kernel_modules", settings, check=True)
    assert host.run("ls", "/sys") == ""
    first = host.converge("kernel_modules", settings)
    assert first.state == "converged"
    assert first.error is None
    assert first.steps == predicted.steps
    assert (f"Load kernel module {name}" in first.steps) == loads
    assert host.converge("kernel_modules", settings).steps == []


def test_options_given_under_an_alias_reload_the_module_unless_it_is_in_use(host):
    def converge(size):
        options = {"ip_conntrack": f"hashsize={size}"}
        return host.converge("kernel_modules", {"load": ["ip_conntrack"], "options": options})

    assert converge(1024).state == converge(2048).state == "converged"
    host.write("/sys/module/nf_conntrack/refcnt", "1\n")
    assert converge(4096).pending == ["RebootRequired"]
    assert host.read("/sys/module/nf_conntrack/parameters/hashsize") == "2048\n"


def test_an_unknown_name_fails_with_the_message_of_modprobe(host):
    assert "Module nonesuch not found" in host.converge("kernel_modules", {"load": ["nonesuch"]}).error


def test_sysctl_warns_unless_systemd_loads_the_module_at_boot(host):
    host.write("/etc/modprobe.d/site.conf", "install nf_conntrack touch /run/loaded\n")  # nothing reaches the kernel
    host.write("/sys/module/nf_conntrack/refcnt", "1\n")

    def is_loaded_at_boot():
        host.shell("rm -f /run/loaded; setpriv --bounding-set -sys_module /usr/lib/systemd/systemd-modules-load")
        return "loaded" in host.run("ls", "/run").split()

    def needs_own_file():
        host.converge("sysctl", {"net.netfilter.nf_conntrack_tcp_be_liberal": 1})
        has_file = "90-bcd-sysctl.conf" in host.run("ls", "/etc/modules-load.d").split()
        assert is_loaded_at_boot()
        host.converge("sysctl", {})
        return has_file

    for path, text, is_loaded in (
        ("/etc/modules", "# nf_conntrack\n", False),
        ("/etc/modules", "nf-conntrack\n", True),
        ("/etc/modules-load.d/site.conf", "nf_conntrack hashsize=4096\n", False),
        ("/usr/lib/modules-load.d/site.conf", " ip_conntrack\n", True),
    ):
        host.write(path, text)
        assert is_loaded_at_boot() == is_loaded, text
        assert needs_own_file() != is_loaded, text
        host.write(path, "")
        host.shell("rm -f /etc/modules-load.d/site.conf")

    host.converge("kernel_modules", {"load": ["nf_conntrack"]})
    assert is_loaded_at_boot()
    assert not needs_own_file()


@pytest.mark.parametrize("kind", ["real", "simulated"])
def test_contract_resolve_alias_prints_the_module_and_loads_nothing(request, tmp_path, kind):
    machine = request.getfixturevalue("host") if kind == "real" else Simulated(tmp_path / "host", "debian")
    machine.write("/etc/modprobe.d/site.conf", "alias site-tracker nf_conntrack\n")
    resolve = ("modprobe", "--dry-run", "--resolve-alias", "--")
    for name in ("nf_conntrack", "ip_conntrack", "ip-conntrack", "site_tracker"):
        assert machine.run(*resolve, name) == "nf_conntrack\n"
    assert machine.run(*resolve, "ext3") == "ext4\n"
    with pytest.raises((RuntimeError, AssertionError), match="Module nonesuch not found in directory"):
        machine.run(*resolve, "nonesuch")
