# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find out whether DKMS or akmods builds a module, and whether it will do so during a boot."""

from __future__ import annotations

from ...engine.host import Host
from ...system.systemd.boot import starts_at_boot

DKMS = "/var/lib/dkms"
AKMODS_CACHE = "/var/cache/akmods"


def dkms_module(host: Host, version: str) -> str:
    """Return DKMS's name for this version of the driver, such as "nvidia/580.95.05", or ""."""
    names = (name for name in _nvidia_names(host, DKMS) if version in host.names(f"{DKMS}/{name}"))
    return next((f"{name}/{version}" for name in names), "")


def dkms_sources(host: Host) -> list[str]:
    """Return the newest version of each of DKMS's packages, such as "zfs/2.3.2"."""
    from ...system.packages.model import version_key  # not for a converged pass

    sources = []
    for package in host.names(DKMS):
        folder = f"{DKMS}/{package}"
        if versions := [name for name in host.names(folder) if host.exists(f"{folder}/{name}/source")]:
            sources.append(f"{package}/{max(versions, key=version_key)}")
    return sources


def failed_dkms_log(host: Host, release: str, source: str) -> str:
    """Return the log that DKMS has left of a failed build for this kernel, or ""."""
    log = f"{DKMS}/{source}/build/make.log"  # a successful build moves it away
    return log if source and f" for kernel {release} " in (host.read(log) or "") else ""


def is_installed_by_dkms(host: Host, release: str, version: str) -> bool:
    """Return whether DKMS records this version as the one that it has installed for the kernel."""
    for name in _nvidia_names(host, DKMS):
        for link in host.names(f"{DKMS}/{name}"):
            if link.rpartition("-")[0] == f"kernel-{release}":  # the architecture follows
                return (host.link(f"{DKMS}/{name}/{link}") or "").startswith(f"{version}/")
    return False


def uses_akmods(host: Host) -> bool:
    """Return whether akmods has the driver's source."""
    return bool(_nvidia_names(host, "/usr/src/akmods"))


def has_headers(host: Host, release: str) -> bool:
    """Return whether a module can be built for the kernel."""
    return host.exists(f"/lib/modules/{release}/build")


def failed_build_log(host: Host, release: str, version: str) -> str:
    """Return the log that a failed build of this version for this kernel has left, or ""."""
    if module := dkms_module(host, version):
        return failed_dkms_log(host, release, module)
    for name in _nvidia_names(host, AKMODS_CACHE):
        for file in host.names(f"{AKMODS_CACHE}/{name}"):
            if file.startswith(version) and file.endswith(f"-for-{release}.failed.log"):
                return f"{AKMODS_CACHE}/{name}/{file}"
    return ""


def is_built_at_boot(host: Host, release: str, version: str) -> bool:
    """Return whether a service builds the module at boot, and nothing is known to make that build fail."""
    by_dkms = starts_at_boot(host, "dkms.service") and bool(dkms_module(host, version))
    by_akmods = starts_at_boot(host, "akmods.service") and uses_akmods(host)
    return (by_dkms or by_akmods) and has_headers(host, release) and not failed_build_log(host, release, version)


def _nvidia_names(host: Host, folder: str) -> list[str]:
    return [name for name in host.names(folder) if name.startswith("nvidia")]
