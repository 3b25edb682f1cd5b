# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Declare and check the settings of the hugepages unit."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from ...engine.settings import Field, strict
from ...engine.unit_names import HUGEPAGES as UNIT
from ...errors import Refused
from ...formats.coercion import THOUSANDS, _from_json, to_int, to_list, to_text
from ...system.kernel import page_pools
from ...system.kernel.page_pools import SIZES, Node, Size

POLICIES = ("always", "madvise", "never")
MAX_PAGES = 1 << 30  # for each size: more than any machine has, and too few to overflow the kernel's counters


def _coerce_counts(value: Any) -> Any:
    """Read "4, 8" as one count for each NUMA node. "16,384" is ambiguous, and stays a string to be refused."""
    if isinstance(value, str) and "," in value and not THOUSANDS.fullmatch(to_text(value)):
        value = to_list(value)
    value = _from_json(value)
    return [to_int(count) for count in value] if isinstance(value, (list, tuple)) else to_int(value)


FIELDS = (
    Field("pages2m", "pages_2m", (int, list), coerce=_coerce_counts),
    Field("pages1g", "pages_1g", (int, list), coerce=_coerce_counts),
    Field("pages512m", "pages_512m", (int, list), coerce=_coerce_counts),
    Field("pages16g", "pages_16g", (int, list), coerce=_coerce_counts),
    Field("perNuma", "per_numa", (bool,)),
    Field("transparent", "transparent", (str,), choices=POLICIES),
)


class Settings(NamedTuple):
    """`counts` has, for each managed size, a list of counts by NUMA node or a single count.

    A single count is the total for the host, or with `per_numa` the count for each node.
    """

    counts: Mapping[Size, tuple[int, ...]]
    per_numa: bool = False
    transparent: str = ""

    def targets(self, size: Size, nodes: tuple[int, ...], without_cpus: tuple[int, ...] = ()) -> dict[Node, int]:
        """Return the target page counts of a managed size by NUMA node. The key None is the whole host."""
        return page_pools.counts_by_node(self.counts[size], self.per_numa, nodes, without_cpus)


def check(given: dict[str, Any]) -> Settings:
    """Validate settings in wire form. Raises Refused for an invalid count, list or policy."""
    wire = strict(UNIT, FIELDS, given)
    counts = {size: _check_counts(size, wire[size.wire]) for size in SIZES if size.wire in wire}
    per_numa = wire.get("perNuma", False)
    for size, node_counts in counts.items():
        if per_numa and len(node_counts) > 1:
            raise Refused(
                f"{UNIT}: {size.wire} has a count for each NUMA node, but perNuma applies one count to every node. "
                "Set perNuma: false, or specify a single count."
            )
    policy = wire.get("transparent", "")
    if "transparent" in wire and policy not in POLICIES:
        raise Refused(f"{UNIT}: Invalid transparent {policy!r}: use one of {', '.join(POLICIES)}.")
    return Settings(counts, per_numa, policy)


def _check_counts(size: Size, value: Any) -> tuple[int, ...]:
    counts = tuple(value) if isinstance(value, list) else (value,)
    if not counts:
        raise Refused(f"{UNIT}: {size.wire} is an empty list. Specify a count, or one count per NUMA node.")
    for count in counts:
        if isinstance(count, bool) or not isinstance(count, int):
            raise Refused(f"{UNIT}: Invalid {size.wire} {count!r}: use a whole number of pages.")
        if count < 0:
            raise Refused(f"{UNIT}: Invalid {size.wire} {count}: the count cannot be negative.")
        if count > MAX_PAGES:
            raise Refused(
                f"{UNIT}: Invalid {size.wire} {count}: the maximum is {MAX_PAGES}. The value counts {size.words} "
                "pages, not bytes."
            )
    return counts
