# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The hosts of a play, without those for which the `when` of its import is false."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

EXCLUDED = "_bcd_excluded_hosts"  # a private variable of the play, from ansible_internals/import_conditions.py
NO_HOSTS = ["!all"]  # Ansible refuses an empty list, and warns of a name that it does not know


def included_hosts(variables: Mapping[str, Any]) -> list[str]:
    """Return the hosts that the play is for, also those that have failed."""
    excluded = set(variables.get(EXCLUDED, ()))
    return [host for host in variables["ansible_play_hosts_all"] if host not in excluded]
