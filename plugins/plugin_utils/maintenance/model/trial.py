# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The records by which a pool judges a *pair*: a label such as "kernel K with driver D"."""

from __future__ import annotations

from typing import NamedTuple


class Trial(NamedTuple):
    """A host as a canary, and as one that may have to wait for a canary."""

    pair: str = ""  # the one that has the `fault`, or else the running one; "" if it is unverified
    fault: str = ""
    way_back: str = ""  # from that fault
    has_failed_patch: bool = False
    is_ignored: bool = False  # the operator has ruled its update out as the cause
    is_saved: bool = True  # its record has the fault
    request: str = ""  # of its last patch
    installed: str = ""  # the pair of that patch
    updated_at: int = 0
    awaits_patch: bool = False  # and has not begun it
    predicted: str = ""  # the pair of that patch, if the host has read its updates
    needs_recovery: bool = False

    @property
    def has_failed(self) -> bool:
        return bool(self.fault) or self.has_failed_patch


class PairRequest(NamedTuple):
    """A host's question whether it may get a kernel and a driver."""

    pair: str  # "" if it is unknown yet
    running: str
    is_retry: bool = False  # of its unfinished patch
    waits: bool = True  # for a canary; otherwise only a known failure counts
