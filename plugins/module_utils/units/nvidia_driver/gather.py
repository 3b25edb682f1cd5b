# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Gather the branch and flavour of the loaded NVIDIA driver."""

from __future__ import annotations

from ...engine.findings import Applied, Findings, Part
from ...engine.host import Host
from ...nvidia.driver import OPEN, loaded_driver
from ...nvidia.waiting_kernel import CHECKED
from ...system.kernel import initramfs
from .headers import ATTEMPT
from .persistence import HARMLESS
from .target import branch_of
from .upkeep import BLACKLIST


def gather(host: Host, applied: Applied) -> Findings:
    """Propose the loaded driver, without pinning its version, and `hold` if its packages are already held.

    Other applied settings, such as the package source, are kept.
    """
    findings = Findings(harmless=(BLACKLIST, initramfs.FOLLOW_UP, ATTEMPT, CHECKED, *HARMLESS))
    driver = loaded_driver(host)
    if driver is None:
        return findings
    kept = {name: value for name, value in (applied or {}).items() if name not in ("version", "hold")}
    return findings._replace(
        base={**kept, "branch": branch_of(driver.version), "open": driver.flavour == OPEN},
        parts=(Part("hold", {"hold": True}, optional=True),),
    )
