# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The steps with which an administrator makes the kernel accept the driver's module."""

from __future__ import annotations

import re
import shlex

from ..engine.host import Host
from ..system.distribution import distribution
from ..system.kernel.secure_boot import (
    BY_SECURE_BOOT,
    MAX_CERTIFICATE_BYTES,
    PEM_CERTIFICATE,
    Trust,
    signature_requirement,
)
from .boot_problems import Problem

DKMS_TREE = "/var/lib/dkms"
INSTALLERS = {"debian": "apt-get install", "suse": "zypper install"}
OTHER_KEY = "set mok_certificate and mok_signing_key in /etc/dkms/framework.conf to a key that the kernel trusts"
AT_THE_CONSOLE = (
    "Open the host's console, stop its workloads and run `systemctl reboot`. When the MOK manager appears, press a key "
    "within 10 seconds, choose Enroll MOK, Continue and Yes, enter the password, and choose Reboot. Then run again."
)


def enrollment_steps(host: Host, certificate: str, trust: Trust) -> str:
    """Return the remaining steps to enroll a certificate file."""
    if trust == "revoked":
        return f"The firmware has revoked {certificate}, so {OTHER_KEY}, and rebuild the module."
    if signature_requirement(host) != BY_SECURE_BOOT:
        return f"Without Secure Boot the kernel ignores enrolled keys, so {OTHER_KEY}, and rebuild the module."
    if trust == "pending":
        return f"The enrollment of {certificate} is requested, but not confirmed. {AT_THE_CONSOLE}"
    commands = [] if host.which("mokutil") else [_install_command(host, "mokutil")]
    path = shlex.quote(certificate)
    if re.search(PEM_CERTIFICATE, host.read_at(certificate, 0, MAX_CERTIFICATE_BYTES)):
        commands.append(f"openssl x509 -in {path} -outform DER -out {path}.der")
        path += ".der"
    commands.append(f"mokutil --import {path}")
    return f"To enroll the key, run {_listed(commands)} as root, and choose a one-time password. {AT_THE_CONSOLE}"


def new_key_steps(host: Host, certificate: str, key: str) -> str:
    """Return the steps to create DKMS's key ahead of its next build, and to enroll it."""
    commands = [
        f"mkdir -p {key.rpartition('/')[0]}",
        (
            "openssl req -new -x509 -nodes -days 36500 -subj /CN=DKMS -addext extendedKeyUsage=codeSigning "
            f"-keyout {key} -outform DER -out {certificate}"
        ),
    ]
    return (
        f"DKMS lacks {key} or its certificate. Restore them, or create them with {_listed(commands)}. "
        f"{enrollment_steps(host, certificate, 'untrusted')}"
    )


def signing_steps(host: Host, release: str, version: str) -> str | Problem:
    """Return the steps to replace a kernel's module with a signed one."""
    names = (name for name in host.names(DKMS_TREE) if name.startswith("nvidia"))
    name = next((name for name in names if host.exists(f"{DKMS_TREE}/{name}/{version}")), "")
    if not name:
        return "Install the distribution's signed modules, or sign it with a key that is enrolled (mokutil --import)."
    commands = [
        _install_command(host, "shim-signed" if distribution(host).is_ubuntu else "openssl"),  # it creates the key
        f"dkms remove {name}/{version} -k {release}",
        f"dkms install {name}/{version} -k {release}",
    ]
    steps = "To have DKMS sign it, run {} as root. The next run names the key for mokutil --import."
    return Problem(steps.format(_listed(commands)), steps.format(_listed(commands[:1])))  # a new build is signed anyway


def _install_command(host: Host, package: str) -> str:
    return f"{INSTALLERS.get(distribution(host).family, 'dnf install')} {package}"


def _listed(commands: list[str]) -> str:
    return ", then ".join(f"`{command}`" for command in commands)
