# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The commands with which an administrator returns to the kernel from before a patch.

The next new kernel must still arrive and boot. So they neither remove a package, with which apt would remove the
metapackages, nor pin an entry in GRUB's settings.
"""

from __future__ import annotations

import re

from ...engine.host import Host
from ...nvidia.next_boot.builders import dkms_sources, failed_dkms_log, has_headers
from ...nvidia.packages.kernel_lock import read_packages, uses_dkms
from ...nvidia.packages.lineage import SIGNED_MODULES
from ...system.boot.kernel_files import SET_ASIDE
from ...system.boot.next_kernel import next_kernel
from ...system.distribution import distribution
from ...system.kernel.modules import running_release
from ...system.maintenance import unverified
from ...system.maintenance.patch_record import read_record
from ...system.maintenance.updates import SITE, LeftOut, advise_without_kernel
from ...system.packages.model import version_key


def old_kernel_commands(host: Host) -> list[str]:
    """Return the commands that make it the default, or none if it is that already, or is gone. Raises StepFailed."""
    record = read_record(host)
    if not (record.last.before and record.last.after):
        return _commands_to_stay(host)
    old = record.last.before["kernel"]
    has_passed = running_release(host) != old and not host.exists(unverified.PATH)
    if has_passed and _newer_kernels(host, running_release(host)):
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
    unbuildable = _unbuildable_kernels(host, running)
    if not unbuildable:
        return ""
    return advise_without_kernel(
        unbuildable[-1], _default_commands(host, running), has_debs=distribution(host).family == "debian"
    )


def kernels_set_aside(host: Host, newest: str) -> list[LeftOut]:
    """Return an omission for each later kernel that the site has set aside. One in the patch record has its own."""
    releases = [release for release in _newer_kernels(host, newest) if host.exists(SET_ASIDE + release)]
    if not releases:
        return []
    record = read_record(host)
    recorded = (record.canary.abandoned_kernel, record.last.after["kernel"] if record.last.after else "")
    return [
        LeftOut(cause=SITE, packages=[], message=f"Kernel {release} is set aside as {SET_ASIDE}{release}.")
        for release in releases
        if release not in recorded
    ]


def _newer_kernels(host: Host, old: str) -> list[str]:
    return [release for release in host.names("/lib/modules") if version_key(release) > version_key(old)]


def _unbuildable_kernels(host: Host, old: str) -> list[str]:
    with_headers = [release for release in _newer_kernels(host, old) if has_headers(host, release)]
    return [it for it in with_headers if any(failed_dkms_log(host, it, source) for source in dkms_sources(host))]


def _commands_to_stay(host: Host) -> list[str]:
    """Outside a patch, the running kernel is the old one if another installer has brought a newer one."""
    running = running_release(host)
    return _default_commands(host, running) if _newer_kernels(host, running) else []


def _default_commands(host: Host, old: str) -> list[str]:
    if host.which("grubby"):
        return [f"grubby --set-default /boot/vmlinuz-{old}"]
    newer = _newer_kernels(host, old)
    moves = {f"/boot/vmlinuz-{it}": SET_ASIDE + it for it in newer if host.exists(f"/boot/vmlinuz-{it}")}
    if host.which("update-grub"):
        diversions = [f"dpkg-divert --rename --divert {aside} {image}" for image, aside in moves.items()]
        # dpkg repeats a failed build in every transaction, until DKMS finds no link to the headers.
        unlinks = [f"rm /lib/modules/{release}/build" for release in _unbuildable_kernels(host, old)]
        return [*diversions, *unlinks, "update-grub"]
    if host.which("grub2-mkconfig"):
        return [*(f"mv {image} {aside}" for image, aside in moves.items()), "grub2-mkconfig -o /boot/grub2/grub.cfg"]
    return []


def _module_commands(host: Host, old: str, new: str) -> list[str]:
    """Ubuntu's new driver removes the old kernel's prebuilt module, and its archive drops the old driver."""
    installed = read_packages(host).installed
    for name in installed:
        prebuilt = re.fullmatch(rf"{SIGNED_MODULES}(\d.*)-{re.escape(new)}", name)
        if prebuilt and not uses_dkms(installed) and name.replace(new, old) not in installed:
            return [f"apt-get -y install linux-headers-{old} nvidia-dkms-{prebuilt[1]}", f"dkms autoinstall -k {old}"]
    return []
