# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The commands with which an administrator returns to the kernel from before a patch."""

from __future__ import annotations

import re

from ...engine.host import Host
from ...nvidia.packages.kernel_lock import read_packages, uses_dkms
from ...nvidia.packages.lineage import SIGNED_MODULES
from ...system.boot.kernel_files import SET_ASIDE
from ...system.boot.next_kernel import next_kernel
from ...system.distribution import distribution
from ...system.kernel.modules import running_release
from ...system.maintenance import unverified
from ...system.maintenance.patch_record import read_record
from ...system.maintenance.updates import SITE, LeftOut, advise_without_kernel
from .running_kernel import default_commands, newer_kernels, unbuildable_kernels


def old_kernel_commands(host: Host) -> list[str]:
    """Return the commands that make it the default, or none if it is that already, or is gone. Raises StepFailed."""
    record = read_record(host)
    if not (record.last.before and record.last.after):
        return _commands_to_stay(host)
    old = record.last.before["kernel"]
    has_passed = running_release(host) != old and not host.exists(unverified.PATH)
    if has_passed and newer_kernels(host, running_release(host)):
        return _commands_to_stay(host)
    if not host.exists(f"/boot/vmlinuz-{old}") or next_kernel(host) == old:
        return []
    commands = _default_commands(host, old)
    if commands and record.last.before["driver"] != record.last.after["driver"]:
        return [*_module_commands(host, old, record.last.after["kernel"]), *commands]
    return commands


def advise_after_failed_build(host: Host) -> str:
    """Say how to go on without a new kernel for which DKMS has failed, or return ""."""
    running = running_release(host)
    unbuildable = unbuildable_kernels(host, running)
    if not unbuildable:
        return ""
    return advise_without_kernel(
        unbuildable[-1], _default_commands(host, running), has_debs=distribution(host).family == "debian"
    )


def kernels_set_aside(host: Host, newest: str) -> list[LeftOut]:
    """Return an omission for each later kernel that the site has set aside. One in the patch record has its own."""
    releases = [release for release in newer_kernels(host, newest) if host.exists(SET_ASIDE + release)]
    if not releases:
        return []
    record = read_record(host)
    last = record.last.after["kernel"] if record.last.after else ""
    recorded = (record.canary.abandoned_kernel, record.canary.uninstallable_kernel, last)
    return [
        LeftOut(cause=SITE, packages=[], message=f"Kernel {release} is set aside as {SET_ASIDE}{release}.")
        for release in releases
        if release not in recorded
    ]


def _commands_to_stay(host: Host) -> list[str]:
    """Outside a patch, the running kernel is the old one if another installer has brought a newer one."""
    running = running_release(host)
    return _default_commands(host, running) if newer_kernels(host, running) else []


def _default_commands(host: Host, old: str) -> list[str]:
    return [" ".join(command) for command in default_commands(host, old)]


def _module_commands(host: Host, old: str, new: str) -> list[str]:
    """Ubuntu's new driver removes the old kernel's prebuilt module, and its archive drops the old driver."""
    installed = read_packages(host).installed
    for name in installed:
        prebuilt = re.fullmatch(rf"{SIGNED_MODULES}(\d.*)-{re.escape(new)}", name)
        if prebuilt and not uses_dkms(installed) and name.replace(new, old) not in installed:
            return [f"apt-get -y install linux-headers-{old} nvidia-dkms-{prebuilt[1]}", f"dkms autoinstall -k {old}"]
    return []
