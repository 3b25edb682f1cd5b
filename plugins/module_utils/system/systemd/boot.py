# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Tell whether a boot starts a unit. Files decide, so the answer costs no process and also holds in an image."""

from __future__ import annotations

import re
from collections.abc import Iterator

from ...engine.host import Host
from .model import ADMIN_UNIT_DIR, GENERATED_DIR, UNIT_DIRS, enabled_query

FOLDERS = (ADMIN_UNIT_DIR, GENERATED_DIR, f"{GENERATED_DIR}.late", *UNIT_DIRS[1:])
USUAL_TARGET = "multi-user.target"
# A boot reaches the system's other targets.
OTHER_TARGETS = (
    r"emergency|final|halt|kexec|poweroff|reboot|rescue|shutdown|sleep|system-update|.*(hibernate|suspend).*"
)


def starts_at_boot(host: Host, unit: str) -> bool:
    """Return whether a target of the boot wants the unit, itself or through other units."""
    query = enabled_query(unit)
    if host.predicts_output(query):
        return host.ask(query).out.strip() == "enabled"
    return _is_reached(host, unit, set())


def _is_reached(host: Host, unit: str, visited: set[str]) -> bool:
    if unit in visited:
        return False
    visited.add(unit)
    if host.exists(f"{ADMIN_UNIT_DIR}/{USUAL_TARGET}.wants/{unit}"):  # the common case, in two reads
        return not _is_masked(host, unit)
    if not _is_installed(host, unit) or _is_masked(host, unit):
        return False
    return any(_is_boot_target(host, it) or _is_reached(host, it, visited) for it in _wanted_by(host, unit))


def _is_masked(host: Host, unit: str) -> bool:
    return host.link(f"{ADMIN_UNIT_DIR}/{unit}") == "/dev/null"


def _is_installed(host: Host, unit: str) -> bool:
    names = dict.fromkeys((unit, re.sub(r"@.*\.", "@.", unit)))
    return any(host.exists(f"{folder}/{name}") for folder in FOLDERS for name in names)


def _is_boot_target(host: Host, unit: str) -> bool:
    """A target of the site's own has to be wanted itself."""
    name, _dot, kind = unit.rpartition(".")
    if kind != "target" or re.fullmatch(OTHER_TARGETS, name):
        return False
    return name == "default" or not host.exists(f"{ADMIN_UNIT_DIR}/{unit}")


def _wanted_by(host: Host, unit: str) -> Iterator[str]:
    """Yield the units that have a link to this one, and those of the site whose file names it."""
    for folder in FOLDERS:
        for name in host.names(folder):
            owner, _dot, kind = name.rpartition(".")
            if kind in ("wants", "requires", "upholds") and unit in host.names(f"{folder}/{name}"):
                yield owner
    for name in host.names(ADMIN_UNIT_DIR):
        text = host.read(f"{ADMIN_UNIT_DIR}/{name}") if name.endswith((".service", ".target")) else None
        if any(
            unit in line.split() for line in re.findall(r"(?m)^(?:Wants|Requires|BindsTo|Upholds)=(.*)", text or "")
        ):
            yield name
