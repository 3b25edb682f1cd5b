# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The commands with which each package manager updates the whole system."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from ...engine.observations import Answer
from . import apt, dnf, zypper
from .model import Transaction


class Upgrade(NamedTuple):
    """`refresh` fails if any repository is unavailable. `preview` resolves `command`, and `parse` reads its answer."""

    refresh: tuple[str, ...]
    command: tuple[str, ...]
    preview: tuple[str, ...]
    parse: Callable[[Answer], Transaction]
    rounds: int = 1  # how often the command may be needed


def upgrade_for(manager: str) -> Upgrade:
    """Return the commands of "apt", "dnf", "dnf5" or "zypper"."""
    if manager == "apt":
        return _apt_upgrade()
    if manager == "zypper":
        return _zypper_upgrade()
    return _dnf_upgrade()


def _apt_upgrade() -> Upgrade:
    # A plain upgrade keeps kernels and their prebuilt modules back. An interrupted one leaves broken dependencies.
    options = ("-y", "-q", "--fix-broken", *apt.KEEP_CONFFILES)
    return Upgrade(
        refresh=("apt-get", "-q", "-o", "APT::Update::Error-Mode=any", "update"),
        command=("apt-get", *options, "dist-upgrade"),
        preview=("apt-get", *options, "-s", "dist-upgrade"),
        parse=apt.parse_simulation,
    )


def _dnf_upgrade() -> Upgrade:
    # With best=True, one update that a lock keeps back fails the whole transaction.
    command = ("dnf", "-y", "--setopt=best=False", "upgrade")
    return Upgrade(
        refresh=("dnf", "-y", "--setopt=*.skip_if_unavailable=False", "makecache", "--refresh"),
        command=command,
        preview=dnf.preview_query(command).argv,
        parse=dnf.parse_preview,
    )


def _zypper_upgrade() -> Upgrade:
    arguments = ("--no-refresh", "update", "--auto-agree-with-licenses")
    return Upgrade(
        refresh=zypper.ZYPPER.refresh,
        command=(*zypper.NON_INTERACTIVE, *arguments),
        preview=(*zypper.NON_INTERACTIVE, "--xmlout", *arguments, "--dry-run"),
        parse=zypper.parse_preview,
        rounds=2,  # after an update of itself, zypper may exit with 103 and leave the rest
    )
