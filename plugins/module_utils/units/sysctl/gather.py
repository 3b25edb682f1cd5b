# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Gather the kernel parameters that an administrator's files set and that the kernel has."""

from __future__ import annotations

import re

from ...engine.file_steps import HEADER
from ...engine.findings import Applied, Findings, Part, left_out
from ...engine.host import Host
from ...formats.foreign import SECRET_NAME
from ...system.drop_ins import drop_ins
from ...system.kernel.parameters import (
    DIRECTORIES,
    PROC_SYS,
    SYSCTL_CONF,
    collapse_whitespace,
    parse_file,
    read_live,
    same_value,
    shortened,
)
from .plan import FILE

ADMIN_DIRECTORIES = tuple(folder for folder in DIRECTORIES if folder.startswith(("/etc/", "/usr/local/")))
GLOB_LINE = re.compile(r"^[ \t]*-?[\w./-]*[*?[][^=\n]*=", re.MULTILINE)
INTEGER = re.compile(r"0|-?[1-9][0-9]{0,17}")


def gather(host: Host, _applied: Applied) -> Findings:
    """Propose each parameter whose live value is the one in the last file that sets it, or in bcd's own."""
    values: dict[str, list[tuple[str, str]]] = {}
    notes = []
    files = drop_ins(host, ADMIN_DIRECTORIES)
    if not any((host.link(file) or "").endswith("/sysctl.conf") for file in files):
        files.append(SYSCTL_CONF)
    for file in files:
        text = host.read(file) or ""
        if file != FILE and text.startswith(HEADER):  # another unit's
            continue
        if GLOB_LINE.search(text):
            notes.append(left_out(f"the patterns in {file}", "bcd manages only parameters that are named in full."))
        for path, value in parse_file(text).items():
            values.setdefault(path, []).append((file, value))
    parts = []
    for path, assignments in sorted(values.items()):
        name = ".".join(part.replace(".", "/") for part in path.removeprefix(f"{PROC_SYS}/").split("/"))
        file, value = assignments[-1]
        reason = _reason_to_omit(host, name, path, file, value)
        own = dict(assignments).get(FILE)
        if own is not None and not _reason_to_omit(host, name, path, FILE, own):
            value = own
            reason = ""
        if reason:
            notes.append(left_out(name, reason))
        else:
            parts.append(Part(name, {name: int(value) if INTEGER.fullmatch(value) else value}))
    return Findings(tuple(parts), tuple(notes), harmless=(FILE,), ignores_applied=True)


def _reason_to_omit(host: Host, name: str, path: str, file: str, value: str) -> str:
    if SECRET_NAME.search(name):
        return "Its value is a secret."
    if name == "vm.nr_hugepages" and file != FILE:
        return "The hugepages unit describes the pools."
    live = read_live(host, path)
    if live is None or live.text is None:
        return f"{file} sets it, but this kernel has no readable value for it."
    if not same_value(value, live.text):
        return f"{file} sets {shortened(value)}, but the live value is {shortened(collapse_whitespace(live.text))}."
    return ""
