# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the power limit and ECC mode of each GPU from nvidia-smi, and the boot service."""

from __future__ import annotations

from ...engine.host import Host
from ...engine.plan import History
from ...engine.predicted_host import deferred
from ...nvidia.boot_service import probe_boot_service
from ...nvidia.gpu import Gpu
from ...nvidia.gpu_index import remaining_gpus
from ...nvidia.persistence import mode_of
from ...nvidia.site_commands import read_site_commands
from ...nvidia.smi.client import SETTINGS_FIELDS
from ...nvidia.smi.per_gpu import Row
from ...nvidia.vfio import taken_gpus
from .plan import SERVICE, GpuReadings, ObservedGpu, State
from .settings import Settings


def probe(host: Host, settings: Settings | None, _history: History) -> State:
    """Query the GPUs. nvidia-smi does not run if the settings request nothing."""
    if settings is None or settings.is_empty:
        return State(probe_boot_service(host, SERVICE.name, removes=True))

    rows = remaining_gpus(host, SETTINGS_FIELDS)
    gpus = tuple(ObservedGpu(gpu, deferred(_parse_row, host, gpu, row)) for gpu, row in rows)
    observed = State(probe_boot_service(host, SERVICE.name), gpus, taken_gpus(host))
    limits = [settings.of(gpu).watts for gpu, _readings in gpus]
    if not any(limits):
        return observed
    return observed._replace(site_commands=read_site_commands(host, all(limits)))


def _parse_row(host: Host, gpu: Gpu, row: Row) -> GpuReadings:
    return GpuReadings(
        limit=row["power.limit"],
        min_limit=row["power.min_limit"],
        max_limit=row["power.max_limit"],
        persistent=mode_of(host, gpu, row),
        ecc=row["ecc.mode.current"],
        ecc_pending=row["ecc.mode.pending"],
    )
