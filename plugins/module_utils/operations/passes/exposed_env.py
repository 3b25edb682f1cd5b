# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Protect the env files that an earlier release left readable. The host's run may have no pass over its holds."""

from __future__ import annotations

from ...engine.host import Host
from ...engine.state_files import StateFiles
from ...errors import BcdError
from ...formats.text import join_first
from ...holds.env_privacy import read_exposed


def protect_env_files(host: Host, records: StateFiles) -> list[str]:
    """Give those files to root and the group, now and at every boot. Return warnings."""
    exposed = read_exposed(host)
    if not exposed:
        return []
    from ...converge.devices.holds_service import PROGRAM, converge_boot_service
    from ...holds.env_access import write_env_file

    warnings = [
        f"Every account could read the env of {join_first(exposed, 5)} until now. Replace any secret that it has."
    ]
    if host.exists(PROGRAM) and (failure := converge_boot_service(host, records, has_holds=True).failure):
        warnings.append(failure.message)
    for allocation, text in exposed.items():
        try:
            write_env_file(host, allocation, text)
        except BcdError as error:
            warnings.append(error.message)
    return warnings
