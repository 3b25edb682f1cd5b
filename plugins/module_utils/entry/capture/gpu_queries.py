# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Answer a query of GPU fields from a capture that has the same query with other fields."""

from __future__ import annotations

import json
from collections.abc import Iterable

from ...nvidia.smi.client import SMI

OPTION = "--query-gpu="
NO_VALUE = "[N/A]"  # as nvidia-smi prints a field that the GPU does not support

Argv = tuple[str, ...]


def queried_fields(argv: Argv) -> list[str]:
    """Return the fields of an `nvidia-smi --query-gpu`, or none for any other command."""
    if argv[0] == SMI and len(argv) > 1 and argv[1].startswith(OPTION):
        return argv[1].removeprefix(OPTION).split(",")
    return []


def closest_query(argv: Argv, keys: Iterable[str]) -> Argv | None:
    """Return the query among a tape's keys that differs only in its fields, and has the most of those in `argv`."""
    wanted = set(queried_fields(argv))
    if not wanted:
        return None

    def distance(query: Argv) -> tuple[int, int]:
        fields = set(queried_fields(query))
        return len(wanted - fields), len(fields - wanted)

    commands = [tuple(json.loads(key)[1]) for key in keys if key.startswith('["ask",')]
    queries = [command for command in commands if queried_fields(command) and command[2:] == argv[2:]]
    return min(queries, key=distance, default=None)


def select_fields(output: str, recorded: Argv, wanted: Argv) -> str:
    """Convert the output of the recorded query to that of the wanted one. A line that is no row stays as it is."""
    names = queried_fields(recorded)
    lines = []
    for line in output.splitlines():
        cells = line.split(", ", len(names) - 1)
        if len(cells) == len(names):
            row = dict(zip(names, cells))
            lines.append(", ".join(row.get(name, NO_VALUE) for name in queried_fields(wanted)))
        else:
            lines.append(line)
    return "".join(f"{line}\n" for line in lines)
