# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Lock the toolkit's packages against system updates, and lift those locks."""

from __future__ import annotations

from ...engine.host import Host
from ...engine.plan import History, PlanBuilder
from ...engine.step import Effect, command_line
from ...engine.unit_names import CONTAINER_TOOLKIT as UNIT
from ...system.distribution import distribution
from ...system.packages.backends import installed_query
from ...system.packages.install import settle_holds, unlock
from ...system.packages.locks import (
    locks_of,
    locks_to_record,
    packages_with_locks,
    record_locks,
    report_site_locks,
    unlock_command,
)
from ...system.packages.model import Packages

GROUP = "package locks"
# They depend on each other's exact version, so one that is not locked would block every update or be replaced alone.
PACKAGES = ("libnvidia-container*", "nvidia-container-toolkit*")


def probe_locks(host: Host, hold: bool | None) -> Packages | None:
    """Read the packages if `hold` is set, or if bcd has locked any."""
    if hold or (hold is False and distribution(host).is_known):
        return packages_with_locks(host, PACKAGES, UNIT)
    return locks_to_record(host, PACKAGES, UNIT, new_settings=False)


def installed_names(packages: Packages) -> tuple[str, ...]:
    """Return the toolkit's installed packages. The query also has dnf's plugin for locks."""
    return tuple(name for name in packages.installed if "nvidia-container" in name)


def plan_locks(builder: PlanBuilder, hold: bool | None, packages: Packages | None, history: History) -> None:
    """Lock the installed packages, or lift the locks that bcd set. Those of an administrator stay."""
    if packages is None:
        return
    names = installed_names(packages)
    if hold and not names:
        builder.advise("nvidia-ctk does not come from a package, so hold has nothing to lock.")
    record_locks(builder, packages, history)
    own = tuple(locks_of(UNIT, packages, history))
    if hold:
        settle_holds(builder, packages, history, names, hold)
    elif hold is False:
        unlock(builder, packages, history, own)
        report_site_locks(builder, packages, history, names)
    elif own:
        builder.advise(
            "The toolkit's packages stay locked from an earlier version or hold, so system updates skip them. To lift "
            "the locks, set hold: false."
        )


def report_remaining_locks(builder: PlanBuilder, packages: Packages, history: History) -> None:
    """Say how to lift the locks that outlast the unit."""
    if names := tuple(lock.name for lock in locks_of(UNIT, packages, history)):
        builder.advise(f"The toolkit's packages stay locked. To lift the locks, run: {unlock_command(packages, names)}")


def unknown_packages(manager: str, after: str) -> Effect:
    """Return the effect of an installation on the query of `probe_locks`."""
    return Effect("program", command_line(installed_query(manager, PACKAGES)), after)
