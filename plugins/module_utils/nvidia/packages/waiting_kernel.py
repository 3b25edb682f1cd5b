# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Say when a kernel waits for a prebuilt module, or would come without one."""

from __future__ import annotations

import re
from collections.abc import Collection
from typing import NamedTuple

from ...engine.file_steps import HEADER
from ...engine.host import Host
from ...engine.observations import Answer
from ...engine.plan import History, PlanBuilder
from ...engine.state_files import StateFiles
from ...engine.step import record
from ...engine.unit_names import FABRIC_MANAGER, NVIDIA_DRIVER
from ...system.packages.backends import backend_for
from ...system.packages.index import offers_query
from ...system.packages.locks import managed_locks, recorded_names, unlock_command
from ...system.packages.model import Packages, is_driver_version, upstream, version_key
from ...system.packages.transitional import Asker
from .kernel_lock import (
    IMAGES,
    PREBUILT,
    PRECOMPILED,
    SELECTORS,
    has_kernel_lock,
    is_prebuilt,
    kernel_locks,
    read_packages,
)
from .lineage import SIGNED_MODULES

CHECKED = "/run/bcd-kernel-checked"  # spares later passes the query, which can take seconds
INDEX_FOLDERS = {"apt": "/var/lib/apt/lists", "dnf": "/var/cache/dnf"}  # a refresh renames its files into them
UPDATE_BOTH = "run the playbook bettercompute.bcd.patch"
UPDATE_ALONE = "To update it, remove holdKernel, converge, and update the system."
UPDATE_PRECOMPILED = "converge with hold: false, patch the host, and converge with hold: true again"


class LastCheck(NamedTuple):
    """The start of CHECKED for the present index and kernel, or "" if unknown, and the answer if it has that start."""

    stamp: str = ""
    waiting: str | None = None


def describe_adding_driver(version: str) -> str:
    """Return the clause that has bcd manage the installed driver, whose version may be unknown."""
    branch = f'branch: "{version.partition(".")[0]}"' if version else "the installed branch"
    return f"converge {NVIDIA_DRIVER} with {branch}"


def probe_last_check(host: Host, packages: Packages, unit: str) -> LastCheck:
    folder = INDEX_FOLDERS.get(packages.manager)
    changed = host.modified(folder) if folder and not host.is_image else None
    if not changed or changed >= host.time():  # it may change again within this second
        return LastCheck()
    versions = " ".join(packages.version(lock.name) for lock in kernel_locks(packages, History()))
    stamp = f"{HEADER}{changed} {versions} {unit}\n"  # the advice depends on the unit
    text = host.read(CHECKED) or ""
    return LastCheck(stamp, text.removeprefix(stamp) if text.startswith(stamp) else None)


def report_kernel_lock(builder: PlanBuilder, packages: Packages, last: LastCheck, history: History, unit: str) -> None:
    """Warn if a kernel waits for the driver, or else explain the lock."""
    query = _waiting_query(packages)
    if not query:
        return
    advice = _way_out(packages, (unit,))
    waiting = last.waiting
    if waiting is None:
        answer = history.ask(query)
        waiting = _describe_waiting(packages, answer, advice, history.ask)
        if last.stamp and answer.rc == 0:
            builder.add(record(CHECKED, last.stamp + waiting))
    if waiting:
        builder.warn(waiting)
    elif is_prebuilt(packages.installed):
        opt_out = f"To manage the kernel yourself, set holdKernel: false on {unit}."
        builder.advise(f"The kernel is locked with the driver, whose module is prebuilt. {advice} {opt_out}")


def waiting_kernel(host: Host) -> str:
    """Return which kernel bcd's lock keeps back, as far as the host's package index knows, or ""."""
    if not has_kernel_lock(recorded_names(host)):
        return ""
    packages = read_packages(host)
    query = _waiting_query(packages)
    if not query:
        return ""
    records = StateFiles(host)
    advice = _way_out(packages, [unit for unit in records.applied() if records.asked().is_enforced(unit)])
    return _describe_waiting(packages, host.ask(query), advice, host.ask)


def _waiting_query(packages: Packages) -> tuple[str, ...]:
    """Return the query for the versions of the kernel that bcd has locked, or () without a lock."""
    locked = dict(kernel_locks(packages, History()))
    names = tuple(name for name in locked if name.startswith(IMAGES))
    return offers_query(packages.manager, names, every=False) if names else ()


def _describe_waiting(packages: Packages, answer: Answer, advice: str, ask: Asker) -> str:
    backend = backend_for(packages.manager)
    if answer.rc not in backend.nothing:
        refresh = " ".join(backend.refresh)
        return f"The kernel is locked, and the package index cannot be read to see if a newer one waits. Run: {refresh}"
    offered = backend.read_offers(answer.out)
    newer = [version for name, version in offered if version_key(version) > version_key(packages.version(name))]
    if not newer:
        return ""
    advice = describe_lagging_kmod(packages, ask) or advice
    cause = "the driver's lock" if is_prebuilt(packages.installed) else "holdKernel"
    return f"Kernel {max(newer, key=version_key)} and its security fixes are kept back by {cause}. {advice}"


def describe_lagging_kmod(packages: Packages, ask: Asker) -> str:
    """Say so if the newest kernel lacks a precompiled kmod of the installed branch and flavour, or return ""."""
    kmods = [name for name in packages.installed if PRECOMPILED.fullmatch(name)]
    if not kmods:
        return ""
    prefix = max(kmods, key=version_key).partition(".")[0]  # of kmod-nvidia-580.95.05-5.14.0-570.12.1
    backend = backend_for(packages.manager)
    answer = ask(offers_query(packages.manager, ("kernel-core", f"{prefix}.*"), every=False))
    offered = backend.read_offers(answer.out) if answer.rc in backend.nothing else ()
    newest = max((version for name, version in offered if name == "kernel-core"), key=version_key, default="")
    kernel = re.sub(r"\.el\d.*", "", newest)
    if not kernel or any(name.endswith(f"-{kernel}") for name in (*kmods, *(offer.name for offer in offered))):
        return ""
    return f"Kernel {newest} waits for NVIDIA, which has no precompiled kmod for it yet. Run patch again in a few days."


def _way_out(packages: Packages, units: Collection[str]) -> str:
    """Return how to get the next kernel on a host with these units."""
    update = UPDATE_PRECOMPILED if any(map(PRECOMPILED.fullmatch, packages.installed)) else UPDATE_BOTH
    names = tuple(lock.name for lock in managed_locks(packages, History()))
    if not is_prebuilt(packages.installed) and (NVIDIA_DRIVER in units or FABRIC_MANAGER in units):
        return UPDATE_ALONE
    if NVIDIA_DRIVER in units:
        return f"To update both, {update}."
    if FABRIC_MANAGER in units:
        version = next(filter(is_driver_version, map(packages.version, names)), "")
        return f"To update both, {describe_adding_driver(upstream(version))}, then {update}."
    return f"To let system updates move both, run: {unlock_command(packages, names)}"


def report_remaining_lock(builder: PlanBuilder, packages: Packages, history: History, removed: str) -> None:
    """Warn if the kernel's lock outlasts the `removed` unit."""
    if kernel_locks(packages, history):
        advice = _way_out(packages, history.applied.keys() - {removed})
        builder.warn(f"The kernel stays locked with the driver, and gets no security fixes. {advice}")


def report_missing_metapackage(builder: PlanBuilder, installed: Collection[str]) -> None:
    """Warn if nothing brings the next kernel's module. On an outdated kernel, installing that would bring a kernel."""
    selectors = [name for name in installed if name.startswith("linux-") and SELECTORS.fullmatch(name)]
    if selectors and is_prebuilt(installed) and not any(map(PREBUILT.fullmatch, selectors)):
        builder.warn(
            f"No {SIGNED_MODULES}* metapackage is installed, so the next kernel will have no driver. To install it "
            f"with the newest kernel, {UPDATE_BOTH}. To keep the kernel back, set hold: true."
        )
