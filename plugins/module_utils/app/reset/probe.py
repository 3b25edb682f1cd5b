# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the GPUs to reset, who uses them, and the settings that a reset loses."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from ...engine.host import Host
from ...engine.plan import History
from ...engine.predicted_host import deferred, is_known
from ...errors import Refused
from ...nvidia.blockers import ResetBlockers
from ...nvidia.gpu import MODES, Gpu, Select, describe_unmatched, matches
from ...nvidia.mig.model import describe_layout
from ...nvidia.mig.probe import Tables
from ...nvidia.smi.client import IDENTITY_FIELDS
from ...nvidia.smi.per_gpu import Row, each_gpu
from ...tenants.account import read_tenants
from ...tenants.imex import describe_imex_use, reset_blockers
from ...tenants.model import Kind, describe, ids_of
from ...tenants.table import Action, blockers
from ...units.gpu_settings.plan import WATTS
from ...units.mig_layout.state import label
from .record import NOT_RESET, Record, Saved, read_record

FIELDS = (*IDENTITY_FIELDS, "mig.mode.current", "mig.mode.pending", "power.limit", "compute_mode")
COMPUTE_MODES = {"Default": "DEFAULT", "Exclusive_Process": "EXCLUSIVE_PROCESS", "Prohibited": "PROHIBITED"}


class State(NamedTuple):
    """The GPUs that are still to be reset, with their settings. `refusals` has a sentence for each one in use.

    `others` has the settings of the remaining GPUs by UUID. An idle one loses them without nvidia-persistenced.
    """

    gpus: Mapping[Gpu, Saved] = {}
    refusals: tuple[str, ...] = ()
    blockers: ResetBlockers = ResetBlockers()
    record: Record = Record()
    others: Mapping[str, Saved] = {}


def probe(host: Host, selects: tuple[Select, ...], history: History) -> State:
    """Read the selected GPUs, unless this pass has already reset them. Raises Refused for an unknown GPU."""
    if not selects or history.targets:
        return State()
    tenants = read_tenants(host, Action.RESET)
    for select in selects:  # first, because nvidia-smi does not list a GPU on vfio-pci
        named = [str(select.value)] if select.kind in ("uuid", "pci") else []
        for user in blockers(tenants, Action.RESET, named):
            if user.kind in (Kind.VFIO, Kind.GUEST) and not user.unreadable:
                raise Refused(
                    f"No GPU was reset. GPU {select.value} is in use: {user.description}. Take it from that machine "
                    "first."
                )
    rows = each_gpu(host, FIELDS)
    for select in selects:
        if not any(matches(select, gpu) for gpu, _row in rows):
            raise Refused(describe_unmatched("gpus", select, [gpu for gpu, _row in rows]))
    tables = Tables(host)
    gpus = {gpu: _save(tables, gpu, row) for gpu, row in rows if any(matches(select, gpu) for select in selects)}
    holders = reset_blockers(host)
    users = {
        gpu: describe(blockers(tenants, Action.RESET, ids_of(gpu))) or describe_imex_use(host, holders, gpu)
        for gpu in gpus
    }
    refusals = tuple(f"{label(gpu)} is in use: {clause}." for gpu, clause in users.items() if clause)
    others = {gpu.uuid: _settings(row, NOT_RESET) for gpu, row in rows if gpu not in gpus and is_known(row)}
    others = {uuid: saved for uuid, saved in others.items() if any(saved)}
    return State(gpus, refusals, holders, read_record(host), others)


def _save(tables: Tables, gpu: Gpu, row: Row) -> Saved:
    if not is_known(row):
        return Saved()
    layout = deferred(_layout, tables, gpu, row)
    return _settings(row, layout if is_known(layout) else None)


def _settings(row: Row, layout: str | None) -> Saved:
    watts = round(float(row["power.limit"])) if WATTS.fullmatch(row["power.limit"]) else None
    return Saved(layout, watts, COMPUTE_MODES.get(row["compute_mode"]))


def _layout(tables: Tables, gpu: Gpu, row: Row) -> str | None:
    """Return None if a MIG mode is pending: the reset applies it, and that must not be undone."""
    mode = row["mig.mode.current"]
    if mode not in MODES or row["mig.mode.pending"] != mode:
        return None
    gis = tables.gpu_instances(gpu.index) if MODES[mode] else ()
    return describe_layout(MODES[mode], gis, tables.compute_instances(gpu.index) if gis else ())
