# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read settings from this host's slurm.conf, and whether slurmctld has loaded the same file."""

from __future__ import annotations

import posixpath
import re
from collections import Counter
from collections.abc import Iterator

from ...engine.host import Host
from .probe import Clients

MAX_INCLUDE_DEPTH = 8


def configured_gres(host: Host, path: str, node: str) -> str | None:
    """Return the node's Gres, which may be empty, or None if the file does not define the node."""
    default = ""
    for line in conf_lines(host, path):
        fields = line_fields(line)
        names = fields.get("nodename", "")
        if names.upper() == "DEFAULT":
            default = fields.get("gres", default)
        elif in_hostlist(node, names):
            return fields.get("gres", default)
    return None


def line_fields(line: str) -> dict[str, str]:
    """Return a line's values by their keys in lower case."""
    return {key.lower(): value.strip('"') for key, value in re.findall(r"(\w+)\s*=\s*(\S+)", line)}


def parse_gres(gres: str) -> Counter[str]:
    """Count the GPUs of a node's Gres by type, in its order. Those without a type have ""."""
    counts: Counter[str] = Counter()
    for entry in re.sub(r"\([^()]*\)|:no_consume", "", gres).split(","):
        if match := re.fullmatch(r"gpu(?::(?!\d+$)([^:]+))?(?::(\d+))?", entry):
            counts[match[1] or ""] += int(match[2] or 1)
    return +counts


def task_prolog(host: Host, path: str) -> str:
    """Return the path of the TaskProlog, or ""."""
    values = re.findall(r'(?i)(?<!\S)TaskProlog\s*=\s*"?([^\s"]+)', "\n".join(conf_lines(host, path)))
    return values[-1] if values else ""


def constrains_devices(host: Host, path: str) -> bool:
    """Return whether a job can open only its own devices of gres.conf, which Slurm then numbers from 0."""
    files = (path, posixpath.join(posixpath.dirname(path), "cgroup.conf"))
    fields = line_fields("\n".join(line for file in files for line in conf_lines(host, file)))
    is_constrained = fields.get("constraindevices", "").lower() in ("yes", "true", "up", "1")
    return is_constrained and "cgroup" in fields.get("taskplugin", "")


def conf_lines(host: Host, path: str, depth: int = MAX_INCLUDE_DEPTH) -> Iterator[str]:
    """Yield the lines of one of Slurm's files and of those that it includes, without comments."""
    return (line for _file, line in _walk(host, path, depth) if line)


def conf_modified(host: Host, path: str) -> int:
    """Return the Unix time of the last change to one of Slurm's files or to one that it includes.

    For a missing file, that is the last change to its folder, which may have been its removal.
    """
    files = {file for file, _line in _walk(host, path, MAX_INCLUDE_DEPTH)}
    return max(host.modified(file) or host.modified(posixpath.dirname(file)) or 0 for file in files)


def _walk(host: Host, path: str, depth: int) -> Iterator[tuple[str, str]]:
    text = re.sub(r"\\[ \t\r]*\n", "", re.sub(r"#.*", "", host.read(path) or ""))
    for line in text.splitlines() or [""]:
        include = re.fullmatch(r"\s*include\s+(\S+)\s*", line, re.IGNORECASE)
        yield path, "" if include and depth else line
        if include and depth:
            yield from _walk(host, posixpath.join(posixpath.dirname(path), include[1]), depth - 1)


def in_hostlist(name: str, hostlist: str) -> bool:
    """Return whether a list such as "login,gpu-[01-04,9]" has the name."""
    for entry in re.findall(r"(?:[^,\[]|\[[^\]]*\])+", hostlist):
        parts = re.split(r"\[([^\]]*)\]", entry)
        match = re.fullmatch(r"(\d+)".join(map(re.escape, parts[::2])), name)
        if match and all(map(_in_ranges, match.groups(), parts[1::2])):
            return True
    return False


def _in_ranges(number: str, ranges: str) -> bool:
    return any(
        int(low) <= int(number) <= int(high or low) and number == str(int(number)).zfill(len(low))
        for low, high in re.findall(r"(\d+)(?:-(\d+))?", ranges)
    )


def is_loaded(host: Host, clients: Clients) -> bool:
    """Return whether slurmctld runs with a slurm.conf that is identical to this host's."""
    return bool(re.search(r"(?m)^HASH_VAL\s*=\s*Match", host.ask(clients.scontrol("show", "config")).out))
