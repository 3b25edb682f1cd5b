# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Whose driver packages a site wants: those that the setting `packager` names, or else those that apt prefers."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping

from ...system.distribution import Distribution
from ...system.packages.transitional import Asker
from .lineage import installed_packager
from .names import ALMALINUX, DEBIAN, NVIDIA, PIN, UBUNTU_DESKTOP, UBUNTU_SERVER, ubuntu_packager

# The value of the setting that names each packager.
SETTING_OF = {
    UBUNTU_SERVER: "ubuntu-server",
    UBUNTU_DESKTOP: "ubuntu-desktop",
    DEBIAN: "distribution",
    ALMALINUX: "distribution",
    NVIDIA: "nvidia",
}
VALUES = tuple(dict.fromkeys(SETTING_OF.values()))
# On Debian, a package that only one of the packagers has.
DEBIAN_MARKERS = {"nvidia-driver-cuda": NVIDIA, "nvidia-smi": DEBIAN}


def packagers_of(distribution: Distribution) -> tuple[str, ...]:
    """Return all who package a whole driver for a distribution."""
    if distribution.is_ubuntu:
        return (UBUNTU_SERVER, UBUNTU_DESKTOP, NVIDIA)
    if distribution.family == "debian":
        return (DEBIAN, NVIDIA)
    return (ALMALINUX, NVIDIA) if distribution.id == "almalinux" else (NVIDIA,)


def named_packagers(distribution: Distribution, setting: str) -> tuple[str, ...]:
    """Return the packagers that a value of the setting allows, or () if the distribution has no such packager."""
    if setting == "distribution":
        return tuple(packager for packager in packagers_of(distribution) if packager != NVIDIA)
    return tuple(packager for packager in packagers_of(distribution) if SETTING_OF[packager] == setting)


def present_packager(distribution: Distribution, versions: Mapping[str, str]) -> str:
    """Like `installed_packager`, but it also recognizes NVIDIA's rpms where they are one of two choices."""
    packager = installed_packager(distribution, versions)
    has_nvidias_module = any(re.fullmatch(r"kmod-nvidia-(.*-dkms|\d.*)", name) for name in versions)
    if not packager and distribution.id == "almalinux" and has_nvidias_module:
        return NVIDIA
    return packager


def preferred_packagers(ask: Asker, distribution: Distribution, installed: Collection[str]) -> tuple[str, ...]:
    """Return the packagers that apt's priorities put above another one, or () if they make no difference."""
    if distribution.family != "debian":
        return ()
    if any(name.startswith(PIN) for name in installed):
        return (NVIDIA,)
    markers = ("^nvidia-kernel-common",) if distribution.is_ubuntu else tuple(DEBIAN_MARKERS)
    priorities: dict[str, int] = {}
    for name, version, priority in _parse_policy(ask(("apt-cache", "policy", *markers)).out):
        packager = ubuntu_packager(name, version) if distribution.is_ubuntu else DEBIAN_MARKERS.get(name, DEBIAN)
        priorities[packager] = max(priority, priorities.get(packager, priority))
    highest = tuple(packager for packager, priority in priorities.items() if priority == max(priorities.values()))
    return highest if len(highest) < len(priorities) else ()


def _parse_policy(text: str) -> Iterator[tuple[str, str, int]]:
    """Yield the name, version and priority of each build in the version tables of `apt-cache policy`."""
    for name, table in re.findall(r"^([^\s:]+):\n((?: .*\n?)*)", text, re.MULTILINE):
        for version, priority in re.findall(r"^ (?:\*\*\*|   ) (\S+) (-?\d+)$", table, re.MULTILINE):
            yield name, version, int(priority)
