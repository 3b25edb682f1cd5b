# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Whether the kernel enforces module signatures, and which certificates it trusts."""

from __future__ import annotations

import binascii
import re
from contextlib import suppress
from typing import Literal

from ...engine.host import Host
from ...errors import NotKnownYet

EFI = "/sys/firmware/efi"
SECURE_BOOT = f"{EFI}/efivars/SecureBoot-8be4df61-93ca-11d2-aa0d-00e098032b8c"
NO_VALIDATION = f"{EFI}/efivars/MokSBStateRT-605dab50-e046-4300-abb6-3dd810dd8b23"  # mokutil --disable-validation
SIG_ENFORCE = "/sys/module/module/parameters/sig_enforce"
LOCKDOWN = "/sys/kernel/security/lockdown"
KEYS = "/proc/keys"
KEY_LINE = r" asymmetri (.*): ((?:[0-9a-f]{2}){1,127}): X509"

BY_SECURE_BOOT = "Secure Boot is on"
BY_PARAMETER = "Module signatures are enforced (module.sig_enforce)"

PEM_CERTIFICATE = rb"-----BEGIN CERTIFICATE-----([^-]*)"
MAX_CERTIFICATE_BYTES = 1 << 15
DER_INTEGER = 2
DER_OCTETS = 4

Trust = Literal["trusted", "untrusted", "pending", "revoked", "unknown"]
# Its exit status has changed between releases, but these texts have not.
MOKUTIL_ANSWERS: dict[str, Trust] = {
    "is already in the enrollment request": "pending",
    "is already": "trusted",
    "is blocked": "revoked",
    "is not enrolled": "untrusted",
}


def signature_requirement(host: Host) -> str:
    """Return why the kernel rejects unsigned modules, or "" if it accepts them."""
    is_secure = _is_secure_boot_on(host)
    if (host.read(SIG_ENFORCE) or "").strip() == "Y":  # some kernels set it under Secure Boot
        return BY_SECURE_BOOT if is_secure else BY_PARAMETER
    if not is_secure or _is_set(host.read(NO_VALIDATION)) or "[none]" in (host.read(LOCKDOWN) or ""):
        return ""
    with suppress(NotKnownYet):
        if "E" in (host.read("/sys/module/nvidia/taint") or ""):  # a kernel without lockdown has loaded it unsigned
            return ""
    return BY_SECURE_BOOT


def _is_secure_boot_on(host: Host) -> bool:
    """Fall back to mokutil only if the kernel exposes no EFI variables."""
    variable = host.read(SECURE_BOOT)
    if variable is not None:
        return _is_set(variable)
    if not host.exists(EFI) or host.names(f"{EFI}/efivars") or not host.which("mokutil"):
        return False
    return host.ask(("mokutil", "--sb-state")).out.strip() == "SecureBoot enabled"


def _is_set(variable: str | None) -> bool:
    return variable is not None and variable[4:] == "\x01"  # after four bytes of attributes


def kernel_keys(host: Host) -> dict[bytes, str]:
    """Return the subjects of the running kernel's certificates: built in, from db and enrolled. Only root sees any.

    Each is under its subject key identifier, or else its serial number.
    """
    return {bytes.fromhex(key_id): name for name, key_id in re.findall(KEY_LINE, host.read(KEYS) or "")}


def read_certificate(host: Host, path: str) -> bytes:
    """Return the certificate of a DER or PEM file in DER. It is empty if there is none."""
    content = host.read_at(path, 0, MAX_CERTIFICATE_BYTES)
    pem = re.search(PEM_CERTIFICATE, content)
    try:
        return binascii.a2b_base64(pem[1]) if pem else content
    except binascii.Error:
        return b""


def certificate_trust(host: Host, path: str) -> Trust:
    """Return whether the kernel trusts a certificate file. This runs mokutil only if the kernel does not list it."""
    if host.uid() != 0:  # mokutil too would miss the built-in keys
        return "unknown"
    certificate = read_certificate(host, path)
    keys = kernel_keys(host)
    encoded_ids = (bytes((tag, len(key_id))) + key_id for key_id in keys for tag in (DER_OCTETS, DER_INTEGER))
    if any(encoded in certificate for encoded in encoded_ids):
        return "trusted"
    if host.which("mokutil"):
        answer = host.ask(("mokutil", "--test-key", path))
        for text, trust in MOKUTIL_ANSWERS.items():
            if text in answer.out:
                return trust
    return "untrusted" if keys and certificate else "unknown"
