# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find out whether Ubuntu has retired the installed driver's branch, and say how to move on."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from ...engine.file_steps import HEADER
from ...engine.host import Host
from ...engine.plan import History, PlanBuilder
from ...engine.step import record
from ...engine.unit_names import NVIDIA_DRIVER
from ...system.distribution import distribution
from ...system.packages.model import Package, upstream
from ...system.packages.transitional import Asker, branch_in_name, next_branch
from ..chips import PciGpu, describe_pci_gpu, generation
from .names import NVIDIA, ubuntu_packager
from .waiting_kernel import INDEX_FOLDERS

BRANCH_CHECKED = "/run/bcd-branch-checked"  # spares later passes the queries, until the package index changes


class BranchCheck(NamedTuple):
    """An installed driver of Ubuntu's. `advice` is the saved answer for `stamp`, which is "" if none may be saved."""

    names: list[str]
    version: str
    stamp: str = ""
    advice: str | None = None


def describe_retirement(branch: str, successor: str) -> str:
    return f"Driver branch {branch} is retired: its packages now only lead to branch {successor}."


def ubuntus_packages(installed: Iterable[Package], version: str) -> list[str]:
    """Return the names of a driver's debs from Ubuntu's archive. An earlier branch's may have its version too."""
    branch = version.partition(".")[0]
    driver = (it for it in installed if upstream(it.version) == version and branch_in_name(it.name) == branch)
    return [package.name for package in driver if ubuntu_packager(package.name, package.version) != NVIDIA]


def retirement_advice(ask: Asker, names: Iterable[str], version: str, gpus: Iterable[PciGpu]) -> str:
    """Return what to do about the installed driver with these debs, or "" unless its branch is retired."""
    successor = next_branch(ask, names)
    if not successor:
        return ""
    problem = describe_retirement(version.partition(".")[0], successor)
    for gpu in gpus:
        if 0 < generation(gpu.device).last < int(successor):
            return (
                f"{problem} That branch does not support GPU {describe_pci_gpu(gpu)}, so keep driver {version} with "
                f"hold: true on {NVIDIA_DRIVER}."
            )
    return f"{problem} To move on, set branch to {successor} on {NVIDIA_DRIVER}, and roll out the change."


def probe_branch(host: Host, installed: Iterable[Package], version: str) -> BranchCheck | None:
    """Return None unless the driver comes from Ubuntu's archive, and the host has a package index."""
    names = ubuntus_packages(installed, version) if distribution(host).is_ubuntu else []
    changed = host.modified(INDEX_FOLDERS["apt"]) if names and not host.is_image else None
    if not changed:
        return None
    if changed >= host.time():  # it may change again within this second
        return BranchCheck(names, version)
    stamp = f"{HEADER}{changed} {version}\n"
    text = host.read(BRANCH_CHECKED) or ""
    return BranchCheck(names, version, stamp, text.removeprefix(stamp) if text.startswith(stamp) else None)


def report_retirement(builder: PlanBuilder, check: BranchCheck, gpus: Iterable[PciGpu], history: History) -> None:
    """Warn if the installed driver's branch is retired, as far as the host's package index knows."""
    advice = check.advice
    if advice is None:
        advice = retirement_advice(history.ask, check.names, check.version, gpus)
        if check.stamp:
            builder.add(record(BRANCH_CHECKED, check.stamp + advice))
    if advice:
        builder.warn(advice)
