# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the packages that a killed dnf has left installed twice."""

from __future__ import annotations

import re

from ...engine.host import Host
from ...engine.package_lock import WAIT_SECONDS
from ...errors import StepFailed
from .model import Packages, version_key

# dnf leaves kernels and other installonly packages out.
DUPLICATES = ("repoquery", "--duplicates", "--queryformat", "%{name}|%{arch}|%{epoch}:%{version}-%{release}\n")


def require_finished_dnf(host: Host, observed: Packages) -> None:
    """Raise StepFailed if a killed dnf has left old versions beside the new ones, which its next run ignores."""
    if observed.manager not in ("dnf", "dnf5"):
        return
    query = ("dnf", "-q", "-C", "--disablerepo=*", *DUPLICATES)
    rows = re.findall(r"^(\S+)\|(\w+)\|(\d+:\S+)$", host.ask(query, timeout=WAIT_SECONDS).out, re.MULTILINE)
    builds: dict[str, list[str]] = {}
    for name, arch, version in sorted(rows, key=lambda row: (row[0], version_key(row[2]))):
        builds.setdefault(f"{name}.{arch}", []).append(f"{name}-{version}.{arch}")
    doubled = {name: versions for name, versions in builds.items() if len(versions) > 1}
    if doubled:
        old = " ".join(build for versions in doubled.values() for build in versions[:-1])
        raise StepFailed(
            "An interrupted dnf has left packages installed twice, with their last scriptlets not run. Repair them "
            f"with `rpm -e --nodeps {old} && dnf -y reinstall {' '.join(doubled)}`. If you keep several versions on "
            "purpose, add their names to installonlypkgs in /etc/dnf/dnf.conf."
        )
