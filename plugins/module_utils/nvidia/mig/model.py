# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Records of a GPU's MIG instances and profiles, and their comparison with and conversion to layouts."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from typing import NamedTuple

from ...errors import StepFailed
from .layout_syntax import ALL, EMPTY, LISTED, MIG_OFF, Layout, Profile, largest_first, parse_profile


class GpuInstance(NamedTuple):
    """One row of `nvidia-smi mig -lgi`."""

    id: int
    profile_name: str
    profile_id: int
    start: int
    size: int


class ComputeInstance(NamedTuple):
    """One row of `nvidia-smi mig -lci`."""

    gi: int
    id: int
    profile_name: str
    profile_id: int
    start: int
    size: int


class OfferedProfile(NamedTuple):
    """One row of `nvidia-smi mig -lgip`. `free` means nothing while MIG mode is off."""

    id: int
    profile: Profile
    name: str
    free: int
    total: int
    memory_gib: float = 0.0


class Placements(NamedTuple):
    """One line of `nvidia-smi mig -lgipp`: the possible start positions and the size of a profile's instances."""

    profile_id: int
    starts: tuple[int, ...]
    size: int


def count_devices(gis: Iterable[GpuInstance], cis: Iterable[ComputeInstance]) -> Counter[Profile]:
    """Count the MIG devices by profile. A GPU instance without a compute instance has none.

    Raise StepFailed for an unrecognized profile name.
    """
    gi_profiles = {gi.id: require_profile(gi.profile_name) for gi in gis}
    counts: Counter[Profile] = Counter()
    for ci in cis:
        if ci.gi not in gi_profiles:
            raise StepFailed(f"nvidia-smi lists a compute instance in GPU instance {ci.gi}, but not that GPU instance.")
        counts[gi_profiles[ci.gi]._replace(compute=require_profile(ci.profile_name).compute)] += 1
    return counts


def incomplete_instances(gis: Iterable[GpuInstance], cis: Iterable[ComputeInstance]) -> tuple[GpuInstance, ...]:
    """Return the GPU instances that have no compute instance."""
    with_compute = {ci.gi for ci in cis}
    return tuple(gi for gi in gis if gi.id not in with_compute)


def require_profile(name: str) -> Profile:
    """Parse a profile name that nvidia-smi printed, or raise StepFailed."""
    profile = parse_profile(name)
    if profile is None:
        raise StepFailed(f"nvidia-smi lists an instance with the unrecognized profile name {name!r}.")
    return profile


def matches_layout(
    layout: Layout,
    enabled: bool,
    gis: tuple[GpuInstance, ...],
    cis: tuple[ComputeInstance, ...],
    offered: tuple[OfferedProfile, ...] = (),
) -> bool:
    """Return whether the GPU's devices match the layout in profile and count.

    An `all` layout matches at the total that the GPU offers. The caller must use placements to decide whether a
    smaller number is all that fits.
    """
    if layout.kind == MIG_OFF or not enabled:
        return layout.kind == MIG_OFF and not enabled
    wanted = dict(layout.devices)
    if layout.kind == ALL:
        profile = layout.devices[0][0]
        whole = profile._replace(compute=profile.slices)
        total = next((offer.total for offer in offered if offer.profile == whole), 0)
        wanted = {profile: total * (profile.slices // profile.compute)}
    return not incomplete_instances(gis, cis) and count_devices(gis, cis) == wanted


def format_profile(profile: Profile) -> str:
    """Return a profile's name. The compute prefix appears only if the device does not fill its GPU instance."""
    compute = "" if profile.compute == profile.slices else f"{profile.compute}c."
    return f"{compute}{profile.slices}g.{profile.memory_gb}gb{profile.attribute}"


def format_layout(layout: Layout) -> str:
    """Return the layout's canonical text, which parses to an equal layout."""
    if layout.kind == ALL:
        return f"all-{format_profile(layout.devices[0][0])}"
    if layout.kind != LISTED:
        return layout.kind
    return ",".join(format_profile(profile) + (f":{count}" if count > 1 else "") for profile, count in layout.devices)


def describe_layout(enabled: bool, gis: tuple[GpuInstance, ...], cis: tuple[ComputeInstance, ...]) -> str:
    """Return a GPU's current layout as text that can be used as a setting.

    A GPU instance without a compute instance counts as a whole device, so applying the text completes it.
    """
    if not enabled:
        return MIG_OFF
    counts = count_devices(gis, cis)
    for gi in incomplete_instances(gis, cis):
        counts[require_profile(gi.profile_name)] += 1
    return format_layout(Layout(LISTED, largest_first(counts))) if counts else EMPTY
