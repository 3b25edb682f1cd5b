# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keep a change of kernel arguments from making a broken kernel the default."""

from __future__ import annotations

from ...engine.codes import DRIVER_PROBLEMS, OTHER_MODULE_MISSING
from ...engine.host import Host
from .check import NextBoot, check_entry, check_next_boot


def check_new_menu(host: Host) -> NextBoot:
    """Judge the default entry of a regenerated menu. It has no problems unless it is worse than the present one."""
    from ...system.boot.coming_default import coming_default  # not for a converged pass

    coming = check_entry(host, coming_default(host))
    if coming.problems and _damage(coming) > _damage(check_next_boot(host)):
        return coming
    return NextBoot()


def _damage(boot: NextBoot) -> tuple[bool, bool, bool]:
    """A host that may not come up is worse off than one that comes up without its storage, or its GPUs."""
    of_kernel = boot.problems.keys() - {*DRIVER_PROBLEMS, OTHER_MODULE_MISSING}
    return bool(of_kernel), OTHER_MODULE_MISSING in boot.problems, bool(boot.problems)


def guard_boot_menu(host: Host) -> str:
    """Return why the boot menu must not be written, or ""."""
    if host.is_image:  # its kernel and driver may be completed later in the build
        return ""
    coming = check_new_menu(host)
    if not coming.problems:
        return ""
    return (
        f"The boot menu is not written, because that would make a broken kernel the default. {coming.message} "
        "To accept that kernel as it is, generate the menu yourself first."
    )
