# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the GPUs to reset, who uses them, and the settings that a reset loses."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from ...converge.reset_record import NOT_RESET, Record, Saved, read_record
from ...engine.host import Host
from ...engine.plan import History
from ...engine.predicted_host import deferred, is_known
from ...errors import Refused
from ...nvidia import mps
from ...nvidia.blockers import ResetBlockers
from ...nvidia.gpu import MODES, Gpu, Select, describe_unmatched, is_unmatched, matches
from ...nvidia.mig.model import describe_layout
from ...nvidia.mig.probe import Tables
from ...nvidia.pci import with_pci_ids
from ...nvidia.smi.client import IDENTITY_FIELDS
from ...nvidia.smi.per_gpu import Row, Rows, each_gpu
from ...system.processes import read_cgroup
from ...system.systemd.model import ADMIN_UNIT_DIR
from ...system.systemd.probe import is_active
from ...tenants.account import read_tenants
from ...tenants.imex import describe_imex_use, reset_blockers
from ...tenants.model import Kind, Tenant, describe, ids_of
from ...tenants.table import Action, blockers
from ...tenants.waivers import Waivers, read_waivers
from ...units.gpu_settings.plan import DECIMAL
from ...units.mig_layout.boot_service import current_instances
from ...units.mig_layout.state import MigState, label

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


def probe(host: Host, selects: tuple[Select, ...], history: History, waivers: Waivers = Waivers.NONE) -> State:
    """Read the selected GPUs, unless this pass has already reset them. Raises Refused for an unknown GPU."""
    if not selects or history.targets:
        return State()
    waivers |= read_waivers(host)
    tenants = read_tenants(host, Action.RESET_WITH_MIG, waivers=waivers)  # or RESET
    _refuse_passed_through(selects, tenants)  # first, because nvidia-smi does not list a GPU on vfio-pci
    rows = tuple((with_pci_ids(host, gpu), row) for gpu, row in each_gpu(host, FIELDS))
    gpus = _selected_settings(host, selects, rows)
    holders = reset_blockers(host)
    if _may_stop_mps(host, gpus, waivers):
        holders = holders._replace(services=(*holders.services, mps.SERVICE))
        tenants = tuple(tenant for tenant in tenants if not _is_own_mps(host, tenant))
    refusals = _refusals(host, gpus, tenants, holders)
    others = _other_settings(rows, gpus)
    return State(gpus, refusals, holders, read_record(host), others)


def _refuse_passed_through(selects: Iterable[Select], tenants: Sequence[Tenant]) -> None:
    for select in selects:
        named = []
        if select.kind in ("uuid", "pci"):
            named.append(str(select.value))
        for user in blockers(tenants, Action.RESET, named):
            if user.kind in (Kind.VFIO, Kind.GUEST) and not user.unreadable:
                raise Refused(
                    f"No GPU was reset. GPU {select.value} is in use: {user.description}. Take it from that machine "
                    "first."
                )


def _selected_settings(host: Host, selects: Sequence[Select], rows: Rows) -> dict[Gpu, Saved]:
    """Return the settings of the selected GPUs. Raises Refused for a selector that matches none."""
    gpus = [gpu for gpu, _row in rows]
    for select in selects:
        if is_unmatched(select, selects, gpus):
            raise Refused(describe_unmatched("gpus", select, gpus))
    tables = Tables(host)
    return {gpu: _save(tables, gpu, row) for gpu, row in rows if any(matches(select, gpu) for select in selects)}


def _other_settings(rows: Rows, selected: Mapping[Gpu, Saved]) -> dict[str, Saved]:
    others = {gpu.uuid: _settings(row, NOT_RESET) for gpu, row in rows if gpu not in selected and is_known(row)}
    return {uuid: saved for uuid, saved in others.items() if any(saved)}


def _refusals(
    host: Host, gpus: Mapping[Gpu, Saved], tenants: Sequence[Tenant], holders: ResetBlockers
) -> tuple[str, ...]:
    refusals = []
    has_containers = False
    for gpu, saved in gpus.items():
        users = blockers(tenants, Action.RESET_WITH_MIG if saved.instances else Action.RESET, ids_of(gpu))
        has_containers |= any(user.kind is Kind.GPU_CONTAINER for user in users)
        if clause := describe(users) or describe_imex_use(host, holders, gpu):
            refusals.append(f"{label(gpu)} is in use: {clause}.")
    if has_containers:
        refusals.append("An idle container does not count with ignore_containers: true.")
    return tuple(refusals)


def _may_stop_mps(host: Host, gpus: Iterable[Gpu], waivers: Waivers) -> bool:
    """Return whether bcd's MPS service has one of the GPUs open, and nobody needs it on any GPU."""
    served = mps.served_gpus(host.file(f"{ADMIN_UNIT_DIR}/{mps.SERVICE}"))
    if not (any(gpu.uuid in served for gpu in gpus) and is_active(host, mps.SERVICE)):
        return False
    return not blockers(read_tenants(host, Action.RESTORE_MPS, waivers=waivers), Action.RESTORE_MPS, served)


def _is_own_mps(host: Host, tenant: Tenant) -> bool:
    return tenant.kind is Kind.CLIENT and read_cgroup(host, tenant.pid).service == mps.SERVICE


def _save(tables: Tables, gpu: Gpu, row: Row) -> Saved:
    if not is_known(row):
        return Saved()
    saved = deferred(_with_layout, tables, gpu, row)
    return saved if is_known(saved) else _settings(row, None)


def _settings(row: Row, layout: str | None) -> Saved:
    watts = round(float(row["power.limit"])) if DECIMAL.fullmatch(row["power.limit"]) else None
    return Saved(layout, watts, COMPUTE_MODES.get(row["compute_mode"]))


def _with_layout(tables: Tables, gpu: Gpu, row: Row) -> Saved:
    """Save no layout if a MIG mode is pending: the reset applies it, and that must not be undone."""
    mode = row["mig.mode.current"]
    if mode not in MODES or row["mig.mode.pending"] != mode:
        return _settings(row, None)
    gis = tables.gpu_instances(gpu.index) if MODES[mode] else ()
    mig = MigState(mode, gis=gis, cis=tables.compute_instances(gpu.index) if gis else ())
    return _settings(row, describe_layout(mig.on, mig.gis, mig.cis))._replace(instances=current_instances(mig))
