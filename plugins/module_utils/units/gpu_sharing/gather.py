# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Gather how GPUs are shared. Only the settings that bcd applied can describe that."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress

from ...engine.findings import Applied, Findings, left_out
from ...engine.host import Host
from ...errors import BcdError
from ...nvidia.driver import loaded_driver
from ...nvidia.mps import SERVICE, served_gpus
from ...nvidia.smi.per_gpu import each_gpu
from ...system.systemd.model import ADMIN_UNIT_DIR
from .probe import other_daemons
from .state import QUERIED


def gather(host: Host, _applied: Applied) -> Findings:
    """Propose nothing: time-slicing leaves no trace on a host, and bcd cannot take over a running MPS daemon."""
    reason = "bcd can share GPUs only through its own service."
    daemons = (left_out(f"the MPS daemon {daemon.pid}", reason) for daemon in other_daemons(host))
    return Findings(notes=(*daemons, *_compute_mode_notes(host)))


def _compute_mode_notes(host: Host) -> Iterator[str]:
    """Yield a note for each GPU whose compute mode is neither the default nor set by bcd's MPS service."""
    reason = "bcd has no setting for it, and a reboot or a driver change resets it. Set it again with nvidia-smi -c."
    with suppress(BcdError):  # the units that need the GPUs report this
        served = served_gpus(host.file(f"{ADMIN_UNIT_DIR}/{SERVICE}"))
        for gpu, row in each_gpu(host, QUERIED) if loaded_driver(host) else ():
            if gpu.uuid not in served and row["compute_mode"].startswith(("Exclusive", "Prohibited")):
                yield left_out(f"the compute mode {row['compute_mode']} of GPU {gpu.index}", reason)
