# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Refuse a system update that would do harm or cannot work."""

from __future__ import annotations

import re

from ...engine.host import Host
from ...errors import StepFailed
from ...formats.command_output import last_lines, shorten_lists, with_output
from ...nvidia.packages.kernel_lock import DKMS
from ...nvidia.packages.lineage import SIGNED_MODULES
from ...system.distribution import distribution
from ...system.packages.kernel_marks import release_of
from ...system.packages.model import Packages, Transaction, is_driver_version, name_equals_version
from ...system.packages.preview import SERVICES
from ...system.packages.upgrade_resolver import Resolution, lost_packages
from .reading import lock_command

# An update may remove one of these packages only if it brings another of the same pattern.
PROTECTED = (
    re.compile(rf"{DKMS.pattern}|{SIGNED_MODULES}\d.*|a?kmod-nvidia(-open)?|nvidia-.*-kmp-.*"),
    re.compile(r"libnvidia-compute.*|libcuda1|nvidia-driver-cuda-libs|nvidia-compute-G0\d"),
    re.compile(r"nvidia-utils-.*|nvidia-smi|nvidia-driver(-cuda)?|nvidia-compute-utils-G0\d"),
    re.compile(r"nvidia-container-toolkit"),
    *SERVICES.values(),
)


def require_package_manager(host: Host) -> None:
    """Raise StepFailed unless bcd can update this kind of host."""
    system = distribution(host)
    fix = "Set bcd_patch_update_system: false for this host, and name a task file that updates it in bcd_patch_tasks."
    if system.image:
        raise StepFailed(f"The host is updated with {system.image}, and bcd creates no deployments.", fix=fix)
    if not system.is_known:
        raise StepFailed(f"bcd does not support the package manager of {system.words}.", fix=fix)


def require_safe_update(host: Host, observed: Packages, resolution: Resolution) -> None:
    """Raise StepFailed if the update cannot be resolved, follows a pin downwards or removes a wanted package."""
    transaction = resolution.transaction
    if transaction.problem:
        cause = with_output(f"{observed.manager} cannot resolve the update", last_lines(transaction.problem))
        raise StepFailed(cause, fix="Fix or lock those packages.")
    if names := sorted(resolution.pinned_down):
        builds = " ".join(name_equals_version(build) for build in transaction.incoming_builds if build.name in names)
        raise StepFailed(
            f"A pin in apt's preferences would downgrade {shorten_lists(', '.join(names))}.",
            fix=f"To follow the pin, run `apt-get install {builds}`.",
        )
    if lost := sorted({*_lost_protected(observed, transaction), *_lost_others(host, observed, transaction)}):
        raise StepFailed(
            f"The update would remove {shorten_lists(', '.join(lost))}.",
            fix=f"To keep that part of the update back, run `{lock_command(observed, lost)}`.",
        )


def _lost_protected(observed: Packages, transaction: Transaction) -> list[str]:
    """Return the protected packages that the transaction removes without a replacement."""
    incoming = [package.name for package in transaction.incoming]
    outgoing = [name for name in transaction.outgoing if name in observed.installed]  # without 32-bit libraries
    lost: list[str] = []
    for pattern in PROTECTED:
        if not any(map(pattern.fullmatch, incoming)):
            lost += filter(pattern.fullmatch, outgoing)
    return lost


def _lost_others(host: Host, observed: Packages, transaction: Transaction) -> set[str]:
    removed = [observed.installed[name] for name in transaction.outgoing if name in observed.installed]
    names = [package.name for package in removed if not _has_own_rule(package.name, package.version)]
    return lost_packages(host, observed.manager, transaction, names)


def _has_own_rule(name: str, version: str) -> bool:
    """The parts of a driver or a kernel change their names with its version. PROTECTED has those that matter."""
    is_of_driver = "nvidia" in name and is_driver_version(version)
    return is_of_driver or bool(release_of(name)) or any(pattern.fullmatch(name) for pattern in PROTECTED)
