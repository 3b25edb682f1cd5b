# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Follow the printed steps with real DKMS, sign-file, modinfo, OpenSSL and mokutil, over EFI variables in files."""

from __future__ import annotations

import re
import shutil

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.signed_modules import (
    dkms_key_steps,
    signature_problem,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kernel.secure_boot import SECURE_BOOT
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.nvidia_driver.unit import UNIT
from tests.real.dkms.debian import Debian
from tests.real.dkms.host import DebianHost, RealCommands
from tests.unit.fakes import promises

pytestmark = pytest.mark.matrix
SHIM = "605dab50-e046-4300-abb6-3dd810dd8b23"
VARIABLES = "EFIVARFS_PATH=/efivars/"


@pytest.fixture
def host(tmp_path):
    debian = Debian(tmp_path)
    debian.add_programs("mokutil", "openssl")
    host = DebianHost(debian)
    host.put(SECURE_BOOT, "\x06\x00\x00\x00\x01")
    debian.write(f"/efivars/{SECURE_BOOT.rpartition('/')[2]}", host.text(SECURE_BOOT))
    host.programs["mokutil"] = lambda _host, argv: host.in_root("env", VARIABLES, *argv)
    yield host
    shutil.rmtree(tmp_path)


def follow(host, message):
    commands = [line for line in re.findall(r"`(.*?)`", message) if not line.startswith(("apt-get", "systemctl"))]
    assert commands, message
    for command in commands:
        host.debian.check(f"{VARIABLES} {command}", stdin="password\npassword\n")


def confirm(host):
    """Do what the MOK manager does."""
    host.debian.check(f"cd /efivars; mv MokNew-{SHIM} MokListRT-{SHIM}; rm MokAuth-{SHIM}")


def test_the_printed_steps_lead_from_an_unsigned_module_to_a_trusted_one(host):
    def converge():
        return promises.converge_unit(UNIT, host, {"branch": host.debian.driver.partition(".")[0], "open": True})

    host.debian.write("/etc/dkms/framework.conf.d/off.conf", "sign_file=/bin/true\n")
    unsigned = converge().pending[0].message
    assert "the unsigned module" in unsigned
    host.debian.check("rm /etc/dkms/framework.conf.d/off.conf")
    follow(host, unsigned)

    untrusted = converge().pending[0].message
    assert "`mokutil --import /var/lib/dkms/mok.pub`" in untrusted
    follow(host, untrusted)
    assert "requested, but not confirmed" in converge().pending[0].message

    confirm(host)
    assert converge().state == "converged"
    host.debian.check(f"cd /efivars; mv MokListRT-{SHIM} db-d719b2cb-3d3a-4596-a3bc-dad00e67656f")
    assert signature_problem(host, host.release) == ""

    host.debian.check("rm /var/lib/dkms/mok.*")
    follow(host, dkms_key_steps(host))
    follow(host, unsigned)  # DKMS takes the new key
    assert "requested, but not confirmed" in signature_problem(host, host.release)
    confirm(host)
    assert dkms_key_steps(host) == ""


@pytest.mark.parametrize("compress", ["true", "xz", "zstd --rm"])
def test_a_signature_by_key_identifier_is_one_although_modinfo_omits_it(tmp_path, compress):
    debian = Debian(tmp_path)
    debian.add_programs("zstd", "openssl")
    host = RealCommands("debian", {}, debian, ("modinfo", "grep", "xzgrep", "zstdgrep"), ("/lib/modules",))
    host.put(SECURE_BOOT, "\x06\x00\x00\x00\x01")
    debian.check("openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=site -keyout /key -out /certificate")

    def install(sign):
        debian.check(
            f"cd /lib/modules/{debian.kernel}; rm -f nvidia.ko*; make -f /usr/src/quick.mk nvidia.ko; "
            f"{sign} nvidia.ko; {compress} nvidia.ko; depmod {debian.kernel}"
        )

    install("true")
    assert "the unsigned module" in signature_problem(host, host.release)
    install("build/scripts/sign-file -k sha256 /key /certificate")
    assert signature_problem(host, host.release) == ""
