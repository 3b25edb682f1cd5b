# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find out whether a host that needs the NVIDIA kernel module will have it after a reboot."""

from __future__ import annotations

from typing import Any

from ...engine.host import Host
from ...engine.state_files import StateFiles
from ...engine.unit_names import NVIDIA_DRIVER
from ...nvidia import pci
from ...nvidia.driver import VERSION_FILE, module_file_names
from ...system.boot.next_kernel import next_kernel
from ...units.nvidia_driver.target import MODULE_NAMES

# Debian's packages name the module after their series.
ALL_MODULE_NAMES = (*MODULE_NAMES, "nvidia-tesla", "nvidia-tesla-470")
DRIVER_CONTAINER = "/run/nvidia/driver/usr"  # the GPU Operator's container builds the module after each boot


def next_kernel_facts(host: Host) -> dict[str, Any]:
    """Return the next kernel's `release` and whether it has the `nvidia_module`; each is None if unknown.

    Return {} for a host that neither uses the module nor is configured to.
    """
    if not _needs_module(host):
        return {}
    release = next_kernel(host)
    return {"release": release, "nvidia_module": _has_module(host, release) if release else None}


def next_module_version(host: Host) -> str:
    """Return the version of the next kernel's NVIDIA module, or "" if it is unknown or not needed."""
    release = next_kernel(host) if _needs_module(host) else None
    if not release:
        return ""
    for name in module_file_names(host, ALL_MODULE_NAMES):
        answer = host.ask(("modinfo", "-k", release, "-F", "version", name))
        if answer.rc == 0:
            return answer.out.strip()
    return ""


def _needs_module(host: Host) -> bool:
    if host.exists(VERSION_FILE):
        return not host.exists(DRIVER_CONTAINER)
    if all(gpu.is_on_vfio for gpu in pci.gpus(host)):
        return False
    state_files = StateFiles(host)
    applied = state_files.applied()
    to_load = (applied.get("kernel-modules") or {}).get("load") or ()
    return NVIDIA_DRIVER in (*applied, *state_files.reboot_reasons()) or "nvidia" in to_load


def _has_module(host: Host, release: str) -> bool | None:
    """Return whether depmod's index of that kernel leads to the module, or None if modinfo does not work."""
    for name in module_file_names(host, ALL_MODULE_NAMES):
        answer = host.ask(("modinfo", "-k", release, name))
        if answer.rc == 0:
            return True
        if "not found." not in answer.err and "could not get modinfo" not in answer.err:
            return None
    return False
