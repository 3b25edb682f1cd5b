# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Persistence mode, which keeps an idle GPU initialized, and with it its power limit and compute mode.

nvidia-persistenced sets the mode when it starts, as its options say, and ends it when it stops. `nvidia-smi -pm`
changes the mode at once: through the daemon if that runs, and otherwise in the driver.
"""

from __future__ import annotations

from typing import NamedTuple

from ..engine.host import Host
from ..engine.predicted_host import deferred, is_known
from ..engine.step import Effect, Step, command_line, run
from ..system.systemd.probe import needs_reload
from ..system.systemd.unit_text import Assignment, read_assignments
from .gpu import MODES, Gpu
from .gpu_index import remaining_gpus
from .smi import client as smi
from .smi.per_gpu import Row

SERVICE = "nvidia-persistenced.service"
SETTING = "persistenceMode"  # of the nvidia-driver unit

# The daemon's options. The last one on its command line wins.
ON = "--persistence-mode"
OFF = "--no-persistence-mode"

FIELDS = (*smi.IDENTITY_FIELDS, "persistence_mode")
GROUP = "persistence mode"
ENABLE = (smi.SMI, "-pm", "1")


class GpuMode(NamedTuple):
    """A GPU and whether it is in persistence mode. That is None if it reports no mode."""

    gpu: Gpu
    on: bool | None


def mode_of(host: Host, gpu: Gpu, row: Row) -> bool | None:
    """Return the mode in a GPU's row or, in check mode, the one that an earlier step has set."""
    query = _query(gpu)
    if host.predicts_output(query):
        return MODES.get(host.ask(query).out)
    return MODES.get(row["persistence_mode"]) if is_known(row) else None


def read_modes(host: Host) -> tuple[GpuMode, ...]:
    """Return the mode of each GPU. Raises as `each_gpu` does."""
    return tuple(GpuMode(gpu, mode_of(host, gpu, row)) for gpu, row in remaining_gpus(host, FIELDS))


def _query(gpu: Gpu) -> tuple[str, ...]:
    """Return the query by which effects name one GPU's mode."""
    return (*smi.query(FIELDS[-1:]), "-i", gpu.pci)


def mode_effect(gpu: Gpu, on: bool) -> Effect:
    """Return the effect of a step that sets a GPU's mode."""
    return Effect("answers", command_line(_query(gpu)), "Enabled" if on else "Disabled")


def set_mode(gpu: Gpu, on: bool) -> Step:
    """Return the step that sets a GPU's mode, in a group of its own.

    On Grace systems, the daemon also takes the GPU's memory offline when the mode ends.
    """
    return run(
        (*(ENABLE if on else (smi.SMI, "-pm", "0")), "-i", gpu.selector),
        f"{'Enable' if on else 'Disable'} persistence mode on GPU {gpu.index}",
        timeout=smi.TIMEOUT,
        disruption="none" if on else "gpu",
        group=f"{GROUP} of {gpu.uuid}",
        effects=(mode_effect(gpu, on),),
    )


def starts_on(unit: tuple[Assignment, ...]) -> bool:
    """Return whether the daemon of these unit files turns the mode on, which is its default."""
    words = [word for line in unit if line.key == "ExecStart" for word in line.value.replace('"', " ").split()]
    return [ON, *(word for word in words if word in (ON, OFF))][-1] == ON


def lost_at_restart(host: Host) -> tuple[str, ...]:
    """Return the addresses of the GPUs that have the mode now, but that a restart of the daemon may leave without."""
    if starts_on(read_assignments(host, SERVICE)) and not needs_reload(host, SERVICE):
        return ()
    modes = deferred(read_modes, host)
    return tuple(gpu.pci for gpu, on in modes if on) if is_known(modes) else ()
