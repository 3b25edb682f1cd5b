# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Rank driver branches by NVIDIA's support for them.

The rank only orders the branches that a bare host can get, so an old table or a wrong clock refuses none.
"""

from __future__ import annotations

import re
import time
from collections.abc import Collection
from enum import IntEnum
from typing import NamedTuple

from ...engine.host import Host
from ...system.distribution import distribution
from ...system.packages.model import version_key
from ...system.packages.transitional import branch_in_name

# The last month of each production and long-term branch, from NVIDIA's "Supported Drivers and CUDA Toolkit Versions".
# Any other branch below the highest of these is a feature branch, or had ended by this release.
SUPPORTED_UNTIL = {580: "2028-06", 595: "2027-03", 620: "2029-09"}

# Values of the field Support of Ubuntu's metapackages. It tells the kind of a branch, and stays when the branch ends.
LASTING_KINDS = ("PB", "LTSB")
FEATURE_KINDS = ("NFB", "Beta")
METAPACKAGE_SUFFIXES = ("", "-open", "-server", "-server-open")


class Rank(IntEnum):
    """A higher rank wins, and within a rank the newer branch."""

    UNSUPPORTED = 0
    EXPIRED = 1  # by the host's clock, which may be wrong
    UNKNOWN = 2
    SUPPORTED = 3


class Support(NamedTuple):
    """A branch's rank and, unless it is supported, a sentence on why."""

    rank: Rank
    problem: str = ""


def read_support(host: Host, branches: Collection[str]) -> dict[str, Support]:
    """Return the support of each branch, the best branch first."""
    month = time.strftime("%Y-%m", time.gmtime(host.time()))
    kinds = _ubuntus_kinds(host, branches) if distribution(host).is_ubuntu else {}
    support = {branch: support_of(int(branch), kinds.get(branch, ""), month) for branch in branches}
    return dict(sorted(support.items(), key=lambda item: (item[1].rank, int(item[0])), reverse=True))


def support_of(branch: int, kind: str, month: str) -> Support:
    """Return a branch's support in a month such as "2027-01". `kind` is what its packages say, or ""."""
    if kind in FEATURE_KINDS:
        return Support(Rank.UNSUPPORTED, "It is a feature branch, which gets fixes only for a short time.")
    if until := SUPPORTED_UNTIL.get(branch):
        if month <= until:
            return Support(Rank.SUPPORTED)
        return Support(Rank.EXPIRED, f"NVIDIA's support for it ended in {until}, and the host's clock says {month}.")
    if branch < max(SUPPORTED_UNTIL):
        return Support(Rank.UNSUPPORTED, "It is a feature branch or has ended, so expect no security fixes.")
    if kind in LASTING_KINDS:
        return Support(Rank.SUPPORTED)
    return Support(Rank.UNKNOWN, "It is newer than this release of bcd, and may be a feature branch.")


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
