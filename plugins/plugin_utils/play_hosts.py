# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The hosts of a play, without those for which the `when` of its import is false, and patterns for their names."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import Any

from ansible.inventory.manager import split_host_pattern

EXCLUDED = "_bcd_excluded_hosts"  # a private variable of the play, from ansible_internals/import_conditions.py
NO_HOSTS = ["!all"]  # Ansible refuses an empty list, and warns of a name that it does not know


def included_hosts(variables: Mapping[str, Any]) -> list[str]:
    """Return the hosts that the play is for, also those that have failed."""
    excluded = set(variables.get(EXCLUDED, ()))
    return [host for host in variables["ansible_play_hosts_all"] if host not in excluded]


def play_patterns(names: Iterable[str]) -> list[str]:
    """Return the `hosts` of a play that takes exactly these hosts, in this order."""
    return [host_pattern([name]) for name in names] or NO_HOSTS


def host_pattern(names: Iterable[str]) -> str:
    """Return a pattern for exactly these hosts. Without any comma, Ansible would split it at spaces and colons."""
    terms = [_literal_term(name) for name in names]
    pattern = ",".join(terms)
    return pattern if split_host_pattern(pattern) == terms else f"{pattern},"


def _literal_term(name: str) -> str:
    """Return the name, or a regular expression if Ansible would not look it up as it is."""
    if "," not in name and name == name.strip() and not name.startswith(("!", "&", "@")):
        return name
    return "~" + re.escape(name).replace(",", r"\x2c") + "$"
