# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Apply the setting `packager` to a host, and say what to do where the host cannot have it."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from ...engine.unit_names import NVIDIA_DRIVER as UNIT
from ...errors import Refused, join_texts
from ...nvidia.packages.names import ALMALINUX, NVIDIA, archive_advice, ubuntu_packager
from ...nvidia.packages.packagers import SETTING_OF, named_packagers, packagers_of
from ...system.distribution import Distribution
from ...system.packages.model import Package

SIGNED_PACKAGER = "To get a signed module without enrolling a key, set packager to ubuntu-server."


def require_packagers(distribution: Distribution, setting: str) -> tuple[str, ...]:
    """Return the packagers that the setting allows, or () for any. Raise Refused if the distribution has none."""
    packagers = named_packagers(distribution, setting)
    if setting and not packagers:
        values = " or ".join(SETTING_OF[packager] for packager in packagers_of(distribution))
        raise Refused(
            f"{UNIT}: packager is {setting}, but {distribution.words} has no such driver packages. For this host or "
            f"its group, set packager to {values}, or leave it unset."
        )
    return packagers


def describe_packagers(packagers: Collection[str]) -> str:
    """Return the words that follow a driver in a message: " from NVIDIA's packages", or "" for any packager."""
    return f" from {' or '.join(packagers)}" if packagers else ""


def signed_packager_advice(distribution: Distribution, installed: Mapping[str, Package]) -> str:
    """Name the packager whose module needs no key, if the host has NVIDIA's on Ubuntu."""
    modules = (package for name, package in installed.items() if name.startswith("nvidia-dkms"))
    is_nvidias = any(ubuntu_packager(package.name, package.version) == NVIDIA for package in modules)
    return SIGNED_PACKAGER if distribution.is_ubuntu and is_nvidias else ""


def source_advice(distribution: Distribution, packagers: Collection[str]) -> str:
    """Say how a host gets a source with the packages of the named packagers."""
    if NVIDIA in packagers:
        return "Set repository to vendor or to a mirror of NVIDIA's repository, or change packager."
    if ALMALINUX in packagers:
        return "Install almalinux-release-nvidia-driver, which has only the open kernel module, or change packager."
    return join_texts(archive_advice(distribution), "Otherwise change packager.")
