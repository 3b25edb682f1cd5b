# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Leave the kernels that bcd installs to apt's autoremove.

apt marks each package that a command names as manually installed, and then keeps it forever. Without that mark, it
still keeps all packages of the running and the newest kernel. dnf and zypper remove old kernels whatever their marks.
"""

from __future__ import annotations

import re
from collections.abc import Iterable

from ...engine.plan import History, follow_up, follow_ups
from ...engine.step import Step, run
from .apt import QUERY_ALL, held_names, manual_query, mark_auto
from .model import parse_dpkg

MARK = "mark-auto"  # a follow-up for each package
# Not Proxmox's headers, which apt's own rules do not protect.
KERNEL_PACKAGE = (
    r"linux-(?:image|base|binary|headers|modules|objects|signatures)-(?:.*?-)??(\d+\.\d+\.\d+[-+].*?)(?:-unsigned)?"
)


def release_of(name: str) -> str:
    """Return the release of the kernel to which a deb belongs, or "" for any other, such as a metapackage."""
    match = re.fullmatch(KERNEL_PACKAGE, name)
    return match[1] if match else ""


def names_to_mark(history: History, named: Iterable[str]) -> list[str]:
    """Return the kernels' packages among those that a transaction names, except for those that the site keeps.

    A kernel that the site keeps may be its default, so its headers and its module stay with it.
    """
    images = {name: f"linux-image-{release_of(name)}" for name in named if release_of(name)}
    if not images:
        return []
    manual = history.ask(manual_query(sorted({*images, *images.values()}))).out.split()
    kept = {*manual, *held_names(history)}.difference(follow_ups(history.follow_ups, MARK))
    return [name for name, image in images.items() if kept.isdisjoint((name, image))]


def pending_marks(history: History) -> list[str]:
    """Return the packages that a failed or killed run has installed, but not marked."""
    pending = follow_ups(history.follow_ups, MARK)
    if not pending:
        return []
    return [package.name for package in parse_dpkg(history.ask(QUERY_ALL).out) if package.name in pending]


def mark_steps(packages: Iterable[str]) -> list[Step]:
    """Return the step that marks the packages and completes their follow-ups, or none if there are no packages."""
    names = sorted(set(packages))
    if not names:
        return []
    action = f"Mark {', '.join(names)} as automatically installed"
    return [run(mark_auto(names), action, completes=mark_follow_ups(names))]


def mark_follow_ups(names: Iterable[str]) -> tuple[str, ...]:
    return tuple(follow_up(MARK, name) for name in names)
