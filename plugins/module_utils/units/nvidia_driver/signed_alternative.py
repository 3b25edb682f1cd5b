# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Offer Ubuntu's signed module in place of one from DKMS that the kernel rejects. That needs no console."""

from __future__ import annotations

import re
import shlex

from ...engine.plan import History
from ...nvidia.packages.choice import Choice
from ...nvidia.packages.kernel_lock import uses_dkms
from ...system.packages.apt import specs
from ...system.packages.backends import is_installed
from ...system.packages.model import Order, Packages, Wanted
from ...system.packages.preview import KERNELS, preview
from .choice import Installation, installable_choices
from .target import Target

# The packages that may go: DKMS's, the metapackage that depends on it, and an older driver's firmware.
REPLACED = re.compile(r"nvidia-(dkms|headless|firmware)-\d.*")
INSTALL = ("apt-get", "install", "--no-install-recommends", "--allow-change-held-packages")


def describe_signed_alternative(target: Target, installation: Installation | None, history: History) -> str:
    """Return the steps to change to Ubuntu's signed module, or "" if apt cannot do that with the present index."""
    if installation is None or installation.foreign:
        return ""
    packages = installation.packages
    if not (packages.distribution.is_ubuntu and uses_dkms(packages.installed)):
        return ""
    for choice in installable_choices(target, installation, history):
        if choice.set.module and (command := _command(choice, packages, history)):
            boot = f" reboot into kernel {choice.new_kernel}," if choice.new_kernel else ""
            return (
                f"Without a console, change to Ubuntu's signed module of driver {choice.version}: run `{command}` as "
                f"root,{boot} and run again."
            )
    return ""


def _command(choice: Choice, packages: Packages, history: History) -> str:
    """Return the command that installs the choice without DKMS, or "" if it would cost another package or add a kernel.

    It names the locked packages that change, which apt would otherwise keep, and the driver's own packages, which
    `apt autoremove` would otherwise take after their metapackage.
    """
    wanted = tuple(
        want
        for want in (*choice.wanted, *choice.unlocked)
        if want.name in choice.set.driver or not is_installed(packages, want)
    )
    dkms = tuple(name for name in packages.installed if uses_dkms([name]))
    found = preview(packages, history, Order(wanted, dkms, unlocks=True))
    if found is None or found.problem or not all(map(REPLACED.fullmatch, found.outgoing)):
        return ""
    unnamed = [package for package in found.incoming if package.name not in dict(wanted)]
    if any(KERNELS.fullmatch(package.name) for package in unnamed):
        return ""
    held = {name for name, package in packages.installed.items() if package.held}
    locked = [Wanted(package.name, package.version) for package in unnamed if package.name in held]
    to_install = tuple(dict.fromkeys((*wanted, *found.dependencies, *locked)))
    return shlex.join((*INSTALL, *specs(to_install, found.outgoing)))
