# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Recognise an NVIDIA driver that the datacenter packages must not be installed over."""

from __future__ import annotations

from ..core.host import Host
from ..plan.package_rows import is_driver_version
from ..plan.packages_seen import Packages

UNINSTALLER = "/usr/bin/nvidia-uninstall"  # only a .run file installs it
VGPU_DAEMONS = ("/usr/bin/nvidia-gridd", "/usr/bin/nvidia-vgpu-mgr")  # of a guest, and of a hypervisor
VGPU_PACKAGES = ("nvidia-linux-grid", "nvidia-vgpu")


def foreign_driver(host: Host, packages: Packages, library: str | None) -> str:
    """Return where the installed driver came from and how to proceed, or "" if packages may be installed.

    `library` is the version of the driver's library on the disk, if there is one.
    """
    names = [name for name, package in packages.installed.items() if is_driver_version(package.version)]
    evidence = [name for name in names if name.startswith(VGPU_PACKAGES)]
    from_run_file = host.exists(UNINSTALLER)
    if from_run_file or not names:
        evidence += [path for path in VGPU_DAEMONS if host.exists(path)]
    keep = f"To keep it, ask for its version{f' ({library})' if library else ''} or remove the unit."
    if evidence:
        return (
            f"this host has a vGPU driver ({evidence[0]}), which the datacenter driver cannot replace. {keep} To "
            "change it, use NVIDIA's vGPU software."
        )
    if from_run_file:
        return f"the installed driver came from a .run file. {keep} To replace it, run {UNINSTALLER} first."
    if library and not names:
        return f"the installed driver belongs to no package that bcd knows. {keep} To replace it, uninstall it first."
    return ""
