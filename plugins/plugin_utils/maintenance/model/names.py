# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Name hosts, pools and workloads in messages."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from ....module_utils.formats.text import join_first

MAX_HOSTS = 5
MAX_WORKLOADS = 20


def first_names(names: Sequence[str]) -> str:
    """List the first few names."""
    return join_first(names, MAX_HOSTS, rest=", ...")


def pool_label(pool: str) -> str:
    """Name a pool in a message. Hosts without bcd_pool count as one default pool."""
    return f"pool {pool}" if pool else "the default pool"


def describe_by_clause(clauses: Mapping[str, str]) -> str:
    """Join the names that have the same clause, which may be empty."""
    groups: dict[str, list[str]] = {}
    for name in sorted(clauses):
        groups.setdefault(clauses[name], []).append(name)
    texts = []
    for clause in sorted(groups):
        names = join_first(groups[clause], MAX_WORKLOADS)
        texts.append(f"{names}, {clause}" if clause else names)
    return "; ".join(texts)
