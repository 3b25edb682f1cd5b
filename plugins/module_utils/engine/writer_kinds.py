# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The kinds of writer, as asked.json and the results name them."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence

Writer = str  # one of KINDS, or "named NAME"
# A unit's writers, each with the names of its entries (see units/sharing.py). An entry that none names belongs to the
# first of them in KINDS, so a unit's only writer needs no names.
Claims = Mapping[Writer, Sequence[str]]

# converge/policy.py says what each may remove.
SPEC, FLEET, INVENTORY, NAMED, TASK, SHARED = KINDS = ("spec", "fleet", "inventory", "named", "task", "shared")
TASKS = (TASK, SHARED)
SECTIONS = (SPEC, FLEET, INVENTORY, NAMED)  # each run of these lists all that they want


def kind_of(writer: Writer) -> str:
    """Return the writer without its name."""
    return writer.partition(" ")[0]


def by_rank(writers: Collection[Writer]) -> list[Writer]:
    """Sort writers by KINDS, and leave out those of an unknown kind."""
    return [writer for kind in KINDS for writer in sorted(writers) if kind_of(writer) == kind]
