# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Record that a sick GPU has failed the host, whose other GPUs may then take new holds."""

from __future__ import annotations

from contextlib import suppress

from ..model.blocker import GPU_STILL_UNHEALTHY, Blocker
from ..model.facts import Facts
from ..remote.stops import Stop
from .context import Context


def record_gpu_failure(context: Context, facts: Facts, blocker: Blocker | None) -> None:
    """An old finding counts only if the work was to cure it. Otherwise the host has failed for another cause."""
    record = facts.stored.unverified
    if not (record and blocker and blocker.effect.is_failure):
        return
    is_at_gpu = blocker.code == GPU_STILL_UNHEALTHY or any(
        finding.pci in record["subjects"] or f"{finding.pci} {finding.code}" not in record["known"]
        for finding in facts.nvidia.findings or ()
    )
    if is_at_gpu != record.get("failed_at_gpu", False):
        with suppress(Stop):  # new holds then wait for the next run
            context.host.save_unverified({**record, "failed_at_gpu": is_at_gpu})
