# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Apply the setting `packager` to a host, and say what to do where the host cannot have it."""

from __future__ import annotations

from collections.abc import Collection

from ...engine.unit_names import NVIDIA_DRIVER as UNIT
from ...errors import Refused, join_texts
from ...nvidia.package_names import ALMALINUX, NVIDIA, archive_advice
from ...nvidia.packagers import SETTING_OF, named_packagers, packagers_of
from ...system.distribution import Distribution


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


def source_advice(distribution: Distribution, packagers: Collection[str]) -> str:
    """Say how a host gets a source with the packages of the named packagers."""
    if NVIDIA in packagers:
        return "Set repository to vendor or to a mirror of NVIDIA's repository, or change packager."
    if ALMALINUX in packagers:
        return "Install almalinux-release-nvidia-driver, which has only the open kernel module, or change packager."
    return join_texts(archive_advice(distribution), "Otherwise change packager.")
