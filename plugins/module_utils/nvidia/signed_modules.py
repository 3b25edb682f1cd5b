# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Whether the kernel accepts the signature of the driver's module, and of those that DKMS will build.

Only a certain rejection is a problem. A signature names its certificate's issuer and serial number, which the kernel
does not list, and another kernel has other built-in keys. So a signer without a certificate on the host, such as a
distribution, passes until the running kernel has rejected its module.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import TYPE_CHECKING

from ..engine.host import Host
from ..engine.state_files import StateFiles
from ..engine.unit_names import NVIDIA_DRIVER
from ..errors import StepFailed
from ..system.distribution import distribution
from ..system.kernel.secure_boot import certificate_trust, kernel_keys, read_certificate, signature_requirement
from .driver import MODULE_NAMES, module_file_names

if TYPE_CHECKING:
    from .boot_problems import Problem

DKMS_CONFIG = "/etc/dkms/framework.conf"
DKMS_SETTING = r"""(?m)^[ \t]*(?:export +)?(mok_certificate|sign_tool|sign_file|POST_BUILD)=["']?([^\s"']+)"""
DKMS_CERTIFICATE = "/var/lib/dkms/mok.pub"
UBUNTU_CERTIFICATE = "/var/lib/shim-signed/mok/MOK.der"
PRIVATE_KEYS = {DKMS_CERTIFICATE: "/var/lib/dkms/mok.key", UBUNTU_CERTIFICATE: "/var/lib/shim-signed/mok/MOK.priv"}
GENERATED_SIGNERS = ("DKMS module signing key", "Secure Boot Module Signature key")  # those two, both self-signed
# Those of akmods, SUSE's packages and NVIDIA's .run file.
CERTIFICATE_FOLDERS = (
    "/etc/pki/akmods/certs",
    "/var/lib/nvidia-pubkeys",
    "/usr/share/nvidia-pubkeys",
    "/usr/share/nvidia",
)
SERIAL_END = 36  # in a certificate: 15 bytes of headers, and at most 21 of the number
SIGNATURE_MARK = "~Module signature appended~"
GREP_BY_SUFFIX = {"gz": "zgrep", "xz": "xzgrep", "zst": "zstdgrep"}


def signature_attempt(signer: str, version: str) -> str:
    """Return the key in the driver unit's `History.tried` of a module that the kernel has rejected."""
    return f"signature of {signer} on {version}"


def signature_problem(host: Host, release: str) -> str:
    """Return why that kernel rejects its NVIDIA module, and the steps to fix it. Return "" if that is not certain."""
    rejection = find_rejection(host, release)
    return rejection.message if rejection else ""


def find_rejection(host: Host, release: str) -> Problem | None:
    """Return `signature_problem` as a problem of the next boot."""
    try:
        requirement = signature_requirement(host)
        module = _read_module(host, release) if requirement else {}
        return _rejection(host, release, module, f"{requirement}, so the kernel rejects") if module else None
    except StepFailed:
        return None


def _read_module(host: Host, release: str) -> dict[str, str]:
    """Return modinfo's fields, or none if the kernel has no module."""
    for name in module_file_names(host, MODULE_NAMES):
        answer = host.ask(("modinfo", "-k", release, name))
        if answer.rc == 0:
            return dict(re.findall(r"(?m)^(\w+): *(.*)$", answer.out))
    return {}


def _rejection(host: Host, release: str, module: dict[str, str], rejects: str) -> Problem | None:
    from .boot_problems import problem  # most hosts enforce nothing
    from .signing_steps import enrollment_steps, signing_steps

    path = module.get("filename", "nvidia")
    signer = module.get("signer", "")
    version = module.get("version", "")
    if not (signer or module.get("sig_id") or _has_signature(host, path)):  # a kmod without OpenSSL prints no signer
        return problem(f"{rejects} the unsigned module {path}.", signing_steps(host, release, version))
    untrusted = f"{rejects} {path}, whose key {signer!r} is not enrolled."
    certificate = _find_certificate(host, signer, module.get("sig_key", ""))
    if certificate:
        trust = certificate_trust(host, certificate)
        if trust not in ("trusted", "unknown"):
            return problem(untrusted, enrollment_steps(host, certificate, trust))
    elif signer.endswith(GENERATED_SIGNERS) and is_unlisted(host, signer):
        return problem(untrusted, "Its certificate is gone.", signing_steps(host, release, version))
    if StateFiles(host).history(NVIDIA_DRIVER).tried.get(signature_attempt(signer, version)):
        steps = enrollment_steps(host, "CERTIFICATE.der", "untrusted")
        return problem(
            untrusted, "Return to the loaded driver's version, or get the certificate from the signer.", steps
        )
    return None


def _has_signature(host: Host, path: str) -> bool:
    """Search the file itself: modinfo omits a signature that names its key by identifier (sign-file -k)."""
    grep = GREP_BY_SUFFIX.get(path.rpartition(".")[2], "grep")
    return host.ask((grep, "-c", "-a", "-F", SIGNATURE_MARK, path)).rc == 0


def is_unlisted(host: Host, signer: str) -> bool:
    """Return whether the running kernel shows its keys, and none has the signer's name."""
    names = kernel_keys(host).values()
    return bool(names) and not any(signer in name for name in names)


def _find_certificate(host: Host, issuer: str, serial: str) -> str:
    """Return the path of the certificate that a signature names, or ""."""
    if not serial:
        return ""
    for path in _certificate_paths(host):
        certificate = read_certificate(host, path)
        has_serial = serial.lower().strip(":") in certificate[:SERIAL_END].hex(":")
        if has_serial and issuer.encode(errors="replace") in certificate:
            return path
    return ""


def _certificate_paths(host: Host) -> Iterator[str]:
    yield from PRIVATE_KEYS
    if configured := _dkms_settings(host).get("mok_certificate"):
        yield configured
    for folder in CERTIFICATE_FOLDERS:
        yield from (f"{folder}/{name}" for name in host.names(folder) if name.endswith(".der"))


def _dkms_settings(host: Host) -> dict[str, str]:
    """Return the site's settings that affect signing, without expanding shell variables."""
    drop_ins = (f"{DKMS_CONFIG}.d/{name}" for name in host.names(f"{DKMS_CONFIG}.d"))
    overrides = (f"/etc/dkms/{name}" for name in host.names("/etc/dkms") if name.startswith("nvidia"))
    texts = (host.read(path) or "" for path in (DKMS_CONFIG, *drop_ins, *overrides) if path.endswith(".conf"))
    return dict(re.findall(DKMS_SETTING, "\n".join(texts)))


def dkms_key_steps(host: Host, has_loaded_own: bool = False) -> str:
    """Return the steps after which the kernel accepts what DKMS builds, or "" if it already does.

    In doubt, a key is good if the site configured it, or if the kernel has loaded a module of DKMS.
    """
    from .signing_steps import enrollment_steps, new_key_steps

    settings = _dkms_settings(host)
    configured = settings.get("mok_certificate")
    if settings and not configured:  # the site's own script signs
        return ""
    certificate = configured or (UBUNTU_CERTIFICATE if distribution(host).is_ubuntu else DKMS_CERTIFICATE)
    if not configured and not (host.exists(certificate) and host.exists(PRIVATE_KEYS[certificate])):
        return new_key_steps(host, certificate, PRIVATE_KEYS[certificate])  # DKMS would replace both
    trust = certificate_trust(host, certificate)
    if trust == "trusted" or (trust == "unknown" and (configured or has_loaded_own)):
        return ""
    return enrollment_steps(host, certificate, trust)
