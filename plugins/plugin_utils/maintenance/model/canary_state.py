# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The records by which a pool judges versions, which are a label such as "kernel K with driver D"."""

from __future__ import annotations

from typing import NamedTuple


class CanaryState(NamedTuple):
    """A host as a canary, and as one that may have to wait for a canary."""

    versions: str = ""  # those that have the `fault`, or else the running ones; "" if they are unverified
    fault: str = ""
    rollback_advice: str = ""  # from that fault
    has_failed_patch: bool = False
    is_ignored: bool = False  # the operator has ruled its update out as the cause
    is_saved: bool = True  # its record has the fault
    request: str = ""  # of its last patch
    installed: str = ""  # the versions of that patch
    updated_at: int = 0
    awaits_patch: bool = False  # and has not begun it
    predicted: str = ""  # the versions of that patch, if the host has read its updates
    needs_recovery: bool = False
    lacks_gpu: bool = False  # that works, so running its versions shows nothing

    @property
    def is_evidence(self) -> bool:
        """Whether the host shows that its versions work, or that they fail."""
        return bool(self.versions) and (bool(self.fault) or not self.lacks_gpu)

    @property
    def has_failed(self) -> bool:
        return bool(self.fault) or self.has_failed_patch


class VersionsRequest(NamedTuple):
    """A host's question whether it may get a kernel and a driver."""

    versions: str  # "" if they are unknown yet
    running: str
    is_retry: bool = False  # of its unfinished patch
    waits: bool = True  # for a canary; otherwise only a known failure counts
    kernel_only: str = ""  # the versions without the driver, if the host loads none and so needs no canary for it
