# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the package with the headers of a kernel, and keep it free of locks."""

from __future__ import annotations

import re

from ..core.plan import Past, Todo
from .distribution import Distribution
from .package_locks import existing_locks, managed_locks
from .packages import Offer, Wanted, tool_of
from .packages_index import offers
from .packages_install import unlock
from .packages_seen import Packages


def headers(distribution: Distribution, kernel: str) -> Wanted | None:
    """Return the usual package with a kernel's headers, or None on SUSE, where the driver brings what it needs."""
    if distribution.family == "debian":
        return Wanted(f"linux-headers-{kernel}")
    if distribution.family == "suse":
        return None
    release, _plus, flavour = kernel.partition("+")  # 5.14.0-570.el9.aarch64+64k
    flavour = "uek" if "uek" in release and not flavour else flavour.replace("_", "-")
    return Wanted(f"kernel-{flavour}-devel" if flavour else "kernel-devel", re.sub(r"\.(x86_64|aarch64)$", "", release))


def find_headers(state: Packages, past: Past, kernel: str, usual: Wanted, offered: tuple[Offer, ...]) -> Wanted | None:
    """Return the offered package with a kernel's headers: the usual one, or any that declares that it has them."""
    if state.manager == "apt":
        return usual if any(offer.name == usual.name for offer in offered) else None
    found = [offer for offer in offered if (offer.name, offer.version.rpartition(":")[2]) == usual]
    providers = found or offers(state, past, (f"--whatprovides=kernel-devel-uname-r = {kernel}",), every=False)
    return Wanted(*providers[0]) if providers else None


def unlock_headers(todo: Todo, state: Packages, past: Past) -> None:
    """Lift the lock that release 0.1.0 set on kernel-devel. Report one of unknown origin unless the kernel has one."""
    kernel_locks = [lock for lock in existing_locks(state) if lock.name.startswith("kernel")]
    managed = tuple(lock for lock in kernel_locks if lock in managed_locks(state, past))
    if managed:
        unlock(todo, state, past, managed)
    elif kernel_locks and all(lock.name == "kernel-devel" for lock in kernel_locks):
        command = " ".join(tool_of(state.manager).unhold(("kernel-devel",)))
        todo.note(f"kernel-devel is locked, so DKMS will get no headers for the next kernel. To unlock it: {command}")
