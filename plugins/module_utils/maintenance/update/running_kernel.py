# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keep the running kernel as the default when an update has brought a broken one.

The next new kernel must still arrive and boot. So nothing here removes a package, with which apt would remove the
metapackages, or pins an entry in GRUB's settings.
"""

from __future__ import annotations

import re

from ...engine.host import Host
from ...engine.step import run
from ...nvidia.next_boot.builders import dkms_sources, failed_dkms_log, has_headers
from ...nvidia.next_boot.check import check_entry, check_next_boot
from ...nvidia.next_boot.menu_guard import check_new_menu
from ...system.boot.kernel_files import SET_ASIDE
from ...system.boot.menu import Entry
from ...system.kernel.modules import running_release
from ...system.maintenance import patch_record
from ...system.maintenance.updates import KERNEL_PACKAGES, kernel_package
from ...system.packages.apt import CONFIGURE
from ...system.packages.model import version_key
from ...system.packages.repair import DPKG_FAILED
from ...system.packages.upgrade import TIMEOUT
from .system import probe_all

Command = tuple[str, ...]
OF_KERNEL = re.compile(f"{KERNEL_PACKAGES}|initramfs-tools|dracut")  # dpkg cannot finish these beside a broken one
MAKE_MENU = ("grub2-mkconfig", "-o", "/boot/grub2/grub.cfg")


def newer_kernels(host: Host, old: str) -> list[str]:
    return [release for release in host.names("/lib/modules") if version_key(release) > version_key(old)]


def unbuildable_kernels(host: Host, old: str) -> list[str]:
    """Return the newer kernels for which DKMS has failed, and would try again."""
    with_headers = [release for release in newer_kernels(host, old) if has_headers(host, release)]
    return [it for it in with_headers if any(failed_dkms_log(host, it, source) for source in dkms_sources(host))]


def default_commands(host: Host, old: str) -> list[Command]:
    """Return the commands that make a kernel the default until the next one arrives, or none if they are unknown."""
    if host.which("grubby"):
        return [("grubby", "--set-default", f"/boot/vmlinuz-{old}")]
    newer = newer_kernels(host, old)
    moves = {f"/boot/vmlinuz-{it}": SET_ASIDE + it for it in newer if host.exists(f"/boot/vmlinuz-{it}")}
    if host.which("update-grub"):
        diversions = [("dpkg-divert", "--rename", "--divert", aside, image) for image, aside in moves.items()]
        # dpkg repeats a failed build in every transaction, until DKMS finds no link to the headers.
        unlinks = [("rm", f"/lib/modules/{release}/build") for release in unbuildable_kernels(host, old)]
        return [*diversions, *unlinks, ("update-grub",)]
    if host.which(MAKE_MENU[0]):
        return [*(("mv", image, aside) for image, aside in moves.items()), MAKE_MENU]
    return []


def _commands_to_retry(host: Host, release: str) -> list[str]:
    """Return the commands that undo `default_commands`, and build the kernel's modules again."""
    image = f"/boot/vmlinuz-{release}"
    if host.which("update-grub") and not host.which("grubby"):
        installed = [name for name in probe_all(host).installed if name.endswith((release, f"{release}-signed"))]
        packages = " ".join(installed or [kernel_package(release, has_debs=True)])
        return [f"dpkg-divert --rename --remove {image}", f"apt-get -y install --reinstall {packages}"]
    builds = [f"dkms autoinstall -k {release}"] if host.which("dkms") else []
    if host.which("grubby"):
        return [*builds, f"grubby --set-default {image}"]
    return [*builds, f"mv {SET_ASIDE}{release} {image}", " ".join(MAKE_MENU)]


def keep_running_kernel(host: Host) -> dict[str, object]:
    """Make the running kernel the default if it would work again, and a newer one would not. Raises StepFailed.

    Return that one's `release` or "", the commands to `retry` it, and whether dpkg has other packages left that it
    `cannot_configure`.
    """
    running = running_release(host)
    record = patch_record.read_record(host)
    release = _broken_kernel(host, running) or record.canary.uninstallable_kernel
    commands = default_commands(host, running)
    if not (release and commands) or check_entry(host, Entry(f"linux-{running}")).problems:
        return {"release": ""}
    patch_record.FILE.save(host, record.with_uninstallable_kernel(release))  # first, or a kill would hide the failure
    for command in commands:
        host.act(run(command, f"Make kernel {running} the default again"))
    if not all(package.whole for package in probe_all(host).installed.values()):
        host.act(run(CONFIGURE, "Finish the interrupted dpkg run", ok=(0, DPKG_FAILED), timeout=TIMEOUT))
    unfinished = [name for name, package in probe_all(host).installed.items() if not package.whole]
    return {
        "changed": True,
        "release": release,
        "retry": _commands_to_retry(host, release),
        "cannot_configure": not all(map(OF_KERNEL.match, unfinished)),
    }


def _broken_kernel(host: Host, running: str) -> str:
    """A kernel that has failed to install is not in the menu yet."""
    for boot in (check_next_boot(host), check_new_menu(host)):
        if boot.problems and boot.release and version_key(boot.release) > version_key(running):
            return boot.release
    return ""
