# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Refuse an update whose kernel does not fit into /boot.

No package knows the size of its initramfs, so the running kernel is the measure.
"""

from __future__ import annotations

import re
from collections.abc import Iterable

from ...engine.host import Host
from ...errors import StepFailed
from ...system.boot.kernel_files import INITRAMFS_NAMES
from ...system.boot.next_kernel import next_kernel
from ...system.kernel.modules import running_release
from ...system.maintenance.updates import advise_exclusion
from ...system.packages.kernels import kernel_releases
from ...system.packages.model import Package, Packages, version_key

MIB = 1024 * 1024
KERNEL_FILES = ("vmlinuz-{}", "System.map-{}", *INITRAMFS_NAMES)


def require_boot_space(
    host: Host, observed: Packages, incoming: Iterable[Package], outgoing: Iterable[Package]
) -> None:
    """Raise StepFailed if the incoming kernels are known not to fit, even once the outgoing ones are gone."""
    files = host.names("/boot")
    present = {name.removeprefix("vmlinuz-") for name in files if name.startswith("vmlinuz-")}
    new = sorted(kernel_releases(observed, incoming) - present)
    free = _free_bytes(host) if new else None
    if free is None:
        return
    running = running_release(host)
    old = kernel_releases(observed, outgoing)
    free += _size(host, (name for name in files if any(release in name for release in old)))
    needed = len(new) * _size(host, (name.format(running) for name in KERNEL_FILES))
    if free >= needed:
        return

    room = f"would have {free // MIB} MiB free without the old kernels" if old else f"has {free // MIB} MiB free"
    others = (present - old - {next_kernel(host)}).intersection(host.names("/lib/modules"))
    spare = sorted((it for it in others if version_key(it) < version_key(running)), key=version_key)
    exclusion = advise_exclusion(new[-1], has_debs=observed.manager == "apt")
    fix = f"Make room in /boot. To patch without the new kernel, {exclusion}."
    if spare:
        fix = f"Remove the packages of kernel {spare[0]}, which is not in use."
    raise StepFailed(f"/boot {room}, but kernel {' with '.join(new)} needs about {needed // MIB} MiB.", fix=fix)


def initramfs_size(host: Host, observed: Packages, incoming: Iterable[Package]) -> int:
    """Return the bytes that the initramfs images of the incoming kernels will take."""
    new = [release for release in kernel_releases(observed, incoming) if not host.exists(f"/boot/vmlinuz-{release}")]
    if not new:
        return 0
    running = running_release(host)
    return len(new) * _size(host, (name.format(running) for name in INITRAMFS_NAMES))


def _size(host: Host, names: Iterable[str]) -> int:
    paths = (f"/boot/{name}" for name in names)
    return sum(host.size(path) or 0 for path in paths if host.link(path) is None)


def _free_bytes(host: Host) -> int | None:
    """df's own column leaves out the blocks that are reserved for root, who installs the kernel."""
    row = re.search(r" (?P<size>\d+) +(?P<used>\d+) +\d+ +\d+% ", host.ask(("df", "-Pk", "/boot")).out)
    return (int(row["size"]) - int(row["used"])) * 1024 if row else None
