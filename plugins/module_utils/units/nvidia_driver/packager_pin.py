# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keep apt's upgrades with the packager that the settings name, whichever source has another's builds.

Only two pairs of packagers share names: NVIDIA with Ubuntu's desktop series up to branch 580, and with Debian. bcd
installs exact versions, so the pin is never in the way of a driver change, and follows only after one.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import NamedTuple

from ...engine.file_steps import HEADER, ensure_absent, ensure_file
from ...engine.host import Host
from ...engine.observations import File
from ...engine.plan import PlanBuilder
from ...engine.unit_names import NVIDIA_DRIVER
from ...nvidia.packages.names import DEBIAN, NVIDIA, NVIDIAS_REVISION, UBUNTU_DESKTOP
from ...system.distribution import distribution
from ...system.packages.model import upstream
from ...system.packages.probe import probe_packages
from ...system.packages.sources import indexed_offers
from .successors import DRIVER_GLOBS
from .target import branch_of

# apt takes the first pin that matches. This one comes before and below that of `archive_pin`.
PATH = "/etc/apt/preferences.d/bcd-driver-packager.pref"
PRIORITY = 50
# Without Fabric Manager and the other companions, which Ubuntu's desktop series gets from NVIDIA.
SHARED_ON_UBUNTU = (
    "/^(nvidia-(compute|dkms|driver|firmware|headless|kernel|utils)|xserver-xorg-video-nvidia"
    "|libnvidia-(cfg1|common|compute|decode|encode|extra|fbc1|gl))[a-z-]*-[45][0-8][0-9](-open)?$/:any"
)
UBUNTUS_REVISION = "-0ubuntu(0|1[.]|[2-9])"
NVIDIAS_RELEASE = "release l=NVIDIA CUDA"
ONLY_NVIDIAS = "nvidia-driver-cuda"  # on Debian


class Pin(NamedTuple):
    """The pin's file, and the text that it should have: "" for no file, and None to leave it alone."""

    file: File | None = None
    text: str | None = None


def probe_packager_pin(host: Host, packagers: Collection[str], version: str | None) -> Pin:
    """Read the pin for the named `packagers` and their driver. `version` is None after a predicted installation."""
    file = host.file(PATH)
    if DEBIAN in packagers and version is None:
        return Pin(file)
    stanzas = stanzas_against_others(host, packagers, version or "")
    return Pin(file, HEADER + "\n".join(stanzas) if stanzas else "")


def stanzas_against_others(host: Host, packagers: Collection[str], version: str) -> list[str]:
    """Return the pins that keep another packager's builds from replacing these packagers' driver."""
    if UBUNTU_DESKTOP in packagers:
        return [_stanza(SHARED_ON_UBUNTU, f"version /{NVIDIAS_REVISION}/")]
    if NVIDIA in packagers and distribution(host).is_ubuntu:
        return [_stanza(SHARED_ON_UBUNTU, f"version /{UBUNTUS_REVISION}/")]
    return _debians_stanzas(host, version) if DEBIAN in packagers else []


def _debians_stanzas(host: Host, version: str) -> list[str]:
    """A revision does not show the packager there. So pin NVIDIA's label and, for a mirror without it, its branches."""
    installed = probe_packages(host, DRIVER_GLOBS, NVIDIA_DRIVER).installed
    names = " ".join(f"{name}:any" for name in sorted(installed) if upstream(installed[name].version) == version)
    offered = indexed_offers(host, "apt", (ONLY_NVIDIAS,), every=True)
    branches = {branch_of(upstream(offer.version)) for offer in offered} - {branch_of(version)}
    pins = [NVIDIAS_RELEASE]
    if branches:
        pins.append(f"version /^({'|'.join(sorted(branches))})[.]/")
    return [_stanza(names, pin) for pin in pins] if names else []


def _stanza(names: str, pin: str) -> str:
    return f"Package: {names}\nPin: {pin}\nPin-Priority: {PRIORITY}\n"


def plan_packager_pin(builder: PlanBuilder, pin: Pin) -> None:
    if pin.text:
        ensure_file(builder, PATH, pin.text, pin.file)
    elif pin.text == "":
        ensure_absent(builder, PATH, pin.file)
