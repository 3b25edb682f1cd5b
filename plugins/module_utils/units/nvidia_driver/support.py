# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Rank driver branches by NVIDIA's support for them, and say when a host's has ended.

The rank orders the branches that a bare host can get, so an old table or a wrong clock refuses none.
"""

from __future__ import annotations

import re
import time
from collections.abc import Collection
from enum import IntEnum
from typing import NamedTuple

from ...engine.host import Host
from ...engine.unit_names import NVIDIA_DRIVER
from ...nvidia.chips import PciGpu, describe_pci_gpu, generation
from ...nvidia.console_cards import read_compute_gpus
from ...nvidia.driver import library_version
from ...nvidia.packages.globs import package_globs
from ...system.distribution import distribution
from ...system.packages.model import version_key
from ...system.packages.probe import probe_packages
from ...system.packages.transitional import branch_in_name
from .foreign import foreign_driver
from .target import branch_of

# The last month of each production and long-term branch, from NVIDIA's "Supported Drivers and CUDA Toolkit Versions".
# Any other branch below the highest of these is a feature branch, or had ended by this release.
SUPPORTED_UNTIL = {580: "2028-06", 595: "2027-03", 620: "2029-09"}
MIN_MONTHS_LEFT = 6

# Values of the field Support of Ubuntu's metapackages. It tells the kind of a branch, and stays when the branch ends.
LASTING_KINDS = ("PB", "LTSB")
FEATURE_KINDS = ("NFB", "Beta")
METAPACKAGE_SUFFIXES = ("", "-open", "-server", "-server-open")


class Rank(IntEnum):
    """A higher rank wins, and within a rank the newer branch."""

    UNSUPPORTED = 0
    EXPIRED = 1  # by the host's clock, which may be wrong
    UNKNOWN = 2
    ENDING = 3  # within MIN_MONTHS_LEFT
    SUPPORTED = 4


class Support(NamedTuple):
    """A branch's rank and, unless it is supported, a sentence on why."""

    rank: Rank
    problem: str = ""


def read_support(host: Host, branches: Collection[str]) -> dict[str, Support]:
    """Return the support of each branch, the best branch first."""
    month = _current_month(host)
    kinds = _ubuntus_kinds(host, branches) if distribution(host).is_ubuntu else {}
    support = {branch: support_of(int(branch), kinds.get(branch, ""), month) for branch in branches}
    return dict(sorted(support.items(), key=lambda item: (item[1].rank, int(item[0])), reverse=True))


def support_of(branch: int, kind: str, month: str) -> Support:
    """Return a branch's support in a month such as "2027-01". `kind` is what its packages say, or ""."""
    if kind in FEATURE_KINDS:
        return Support(Rank.UNSUPPORTED, "It is a feature branch, which gets fixes only for a short time.")
    if until := SUPPORTED_UNTIL.get(branch):
        months_left = _month_number(until) - _month_number(month)
        if months_left >= MIN_MONTHS_LEFT:
            return Support(Rank.SUPPORTED)
        if months_left >= 0:
            return Support(Rank.ENDING, f"NVIDIA's support for it ends in {until}.")
        return Support(Rank.EXPIRED, f"NVIDIA's support for it ended in {until}, and the host's clock says {month}.")
    if branch < max(SUPPORTED_UNTIL):
        return Support(Rank.UNSUPPORTED, "It is a feature branch or has ended, so expect no security fixes.")
    if kind in LASTING_KINDS:
        return Support(Rank.SUPPORTED)
    return Support(Rank.UNKNOWN, "It is newer than this release of bcd, and may be a feature branch.")


def _current_month(host: Host) -> str:
    return time.strftime("%Y-%m", time.gmtime(host.time()))


def _month_number(month: str) -> int:
    year, _dash, number = month.partition("-")
    return int(year) * 12 + int(number)


def read_ended_branch(host: Host) -> str:
    """Like `describe_ended_branch`, for the installed driver."""
    return describe_ended_branch(host, library_version(host) or "")


def describe_ended_branch(host: Host, version: str) -> str:
    """Return a warning with the way to a supported branch, or "" unless NVIDIA has ended that of this driver."""
    if not version:
        return ""
    branch = int(branch_of(version))
    month = _current_month(host)
    if support_of(branch, "", month).rank > Rank.EXPIRED:
        return ""
    gpus = read_compute_gpus(host)
    if not gpus:  # a program has brought the libraries, or the GPUs are passed through
        return ""
    since = f" after {SUPPORTED_UNTIL[branch]}" if branch in SUPPORTED_UNTIL else ""
    problem = f"NVIDIA has ended driver branch {branch}, which gets no security fixes{since}."
    return f"{problem} {_advise_moving(host, version, gpus, month)}"


def _advise_moving(host: Host, version: str, gpus: Collection[PciGpu], month: str) -> str:
    ranks = {branch: support_of(branch, "", month).rank for branch in sorted(SUPPORTED_UNTIL)}
    branches = [branch for branch in ranks if ranks[branch] >= Rank.ENDING]
    for gpu in gpus:
        kind = generation(gpu.device)
        branches = [branch for branch in branches if kind.first <= branch <= (kind.last or branch)]
        if kind.last and not branches:
            return f"No supported branch drives GPU {describe_pci_gpu(gpu)}."
    lasting = [branch for branch in branches if ranks[branch] == Rank.SUPPORTED]
    choices = " or ".join(map(str, lasting or branches)) or "a supported one"
    if distribution(host).is_known:
        packages = probe_packages(host, package_globs(host), NVIDIA_DRIVER)
        if foreign := foreign_driver(host, packages, version, None):
            return f"{foreign.origin} {foreign.replacing}"
    return (
        f"To move on, set branch to {choices} on {NVIDIA_DRIVER}, without version, and run rollout. "
        "If the host's sources lack that branch, set repository too."
    )


def may_improve(branch: int, last: int) -> bool:
    """Return whether another source can have a better branch for GPUs whose last one is `last` (0 for no limit)."""
    return not last or any(branch < other <= last for other in SUPPORTED_UNTIL)


def _ubuntus_kinds(host: Host, branches: Collection[str]) -> dict[str, str]:
    """Return the field Support of each branch's newest build that has it. A transitional build has none."""
    recent = sorted(branch for branch in branches if int(branch) >= min(SUPPORTED_UNTIL))
    names = [f"nvidia-driver-{branch}{suffix}" for branch in recent for suffix in METAPACKAGE_SUFFIXES]
    stanzas = host.ask(("apt-cache", "show", *names)).out.split("\n\n") if names else []
    builds = [dict(re.findall(r"^(Package|Version|Support): (.*)$", stanza, re.MULTILINE)) for stanza in stanzas]
    marked = sorted((build for build in builds if "Support" in build), key=lambda build: version_key(build["Version"]))
    return {branch_in_name(build["Package"]): build["Support"] for build in marked}
