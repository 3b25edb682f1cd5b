# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the GPUs' MIG modes and instances, with no more nvidia-smi queries than each layout needs."""

from __future__ import annotations

from ...engine.host import Host
from ...engine.plan import History
from ...engine.predicted_host import deferred, is_known
from ...engine.unit_names import MIG_LAYOUT
from ...errors import Refused
from ...nvidia import gpu_operator
from ...nvidia.blockers import ResetBlockers
from ...nvidia.boot_service import KUBELETS, WANTED_BY, early_services, smi_path
from ...nvidia.gpu import MODES, NOT_SUPPORTED, Gpu
from ...nvidia.gpu_index import remaining_gpus
from ...nvidia.mig.layout_syntax import ALL, MIG_OFF, Layout
from ...nvidia.mig.probe import Devices, Tables
from ...nvidia.smi.client import loaded_branch
from ...nvidia.smi.per_gpu import Row
from ...nvidia.vfio import taken_gpus
from ...system.systemd.model import ADMIN_UNIT_DIR
from ...system.systemd.probe import probe_systemd, probe_unit_file
from ...tenants.account import read_tenants
from ...tenants.imex import reset_blockers
from ...tenants.model import Tenant
from ...tenants.table import Action
from .boot_service import SERVICE
from .mode import may_need_reset
from .plan import matches_by_name, needs_change
from .settings import Settings
from .site import read_site
from .state import QUERIED, MigState, ObservedGpu, State


def probe(host: Host, settings: Settings | None, _history: History) -> State:
    """Read the GPUs, and their users if one may have to change. Read nothing if the unit is being removed."""
    if settings is None:
        return State()
    tables = Tables(host)
    listed = Devices(host)
    rows = remaining_gpus(host, QUERIED)
    gpus = tuple(
        ObservedGpu(gpu, deferred(_read_mig_state, host, tables, listed, gpu, row, settings.of(gpu)))
        for gpu, row in rows
    )
    changing = [observed_gpu for observed_gpu in gpus if deferred(_needs_change, observed_gpu, settings) is not False]
    tenants: tuple[Tenant, ...] = ()
    blockers = ResetBlockers()
    requests: dict[str, tuple[str, ...]] = {}
    if changing:
        gpu_operator.refuse_beside(host, gpu_operator.MIG_MANAGER, MIG_LAYOUT)
        tenants = deferred(_read_users, host)
        requests = deferred(_read_requests, host)
        if any(
            deferred(_may_need_reset, observed_gpu, settings.of(observed_gpu.gpu)) is True for observed_gpu in changing
        ):
            blockers = reset_blockers(host)
    in_mig_mode = [gpu.uuid for gpu, mig in gpus if settings.of(gpu) and is_known(mig) and MODES.get(mig.current)]
    layouts = [settings.of(gpu) for gpu, mig in gpus if not (is_known(mig) and mig.current in NOT_SUPPORTED)]
    site = read_site(host, layouts, [gpu for gpu, _mig in changing], in_mig_mode)
    if settings.ignore_new_pods:
        site = site._replace(admits_pods=False)
    manager = probe_systemd(host)
    has_unit_file = manager.running and host.exists(probe_unit_file(host, SERVICE, WANTED_BY).path)
    enabled = host.names(f"{ADMIN_UNIT_DIR}/{WANTED_BY}.wants")
    return State(
        gpus=gpus,
        taken=taken_gpus(host),
        tenants=tenants,
        requests=requests,
        reset_blockers=blockers,
        service=probe_unit_file(host, SERVICE, WANTED_BY, ask=has_unit_file),
        systemd=manager,
        kubelets=tuple(service for service in KUBELETS if service in enabled),
        early=early_services(host),
        program=smi_path(host),
        site=site,
    )


def _read_users(host: Host) -> tuple[Tenant, ...]:
    from ...tenants.origins import with_service_named  # not for a converged pass

    tenants = read_tenants(host, Action.RESTORE_LAYOUT)  # or REPARTITION
    return tuple(with_service_named(host, tenant) for tenant in tenants)


def _read_requests(host: Host) -> dict[str, tuple[str, ...]]:
    from ...system.docker import read_containers  # not for a converged pass

    return {container.name: container.devices for container in read_containers(host) if container.is_running}


def _read_mig_state(host: Host, tables: Tables, listed: Devices, gpu: Gpu, row: Row, layout: Layout | None) -> MigState:
    """Read a managed GPU's instances, and its profiles if the instances' names do not match the layout."""
    mig = _read_modes(host, row)
    if layout is None or mig.current not in MODES:
        return mig
    if mig.on:
        gis = deferred(tables.gpu_instances, gpu.index)
        matching = _if_matching(tables, gpu, layout, mig._replace(gis=gis, cis=deferred(listed.filling, gpu, gis)))
        if matching is not None:
            return matching
    mig = read_instances(host, tables, gpu, row)
    return _if_matching(tables, gpu, layout, mig) or mig._replace(
        offered=deferred(tables.offered, gpu.index), placements=deferred(tables.placements, gpu.index)
    )


def _read_modes(host: Host, row: Row) -> MigState:
    return MigState(row["mig.mode.current"], row["mig.mode.pending"], loaded_branch(host))


def _if_matching(tables: Tables, gpu: Gpu, layout: Layout, mig: MigState) -> MigState | None:
    """Return the state if its instances match the layout by name, or else None. An `all-` layout needs the profiles."""
    if deferred(matches_by_name, layout, mig) is True:
        return mig
    if layout.kind == ALL:
        mig = mig._replace(offered=deferred(tables.offered, gpu.index))
        if deferred(matches_by_name, layout, mig) is True:
            return mig
    return None


def read_instances(host: Host, tables: Tables, gpu: Gpu, row: Row) -> MigState:
    """Read the instances of a GPU that reports a MIG mode."""
    mig = _read_modes(host, row)
    if not mig.on:
        return mig
    gis = deferred(tables.gpu_instances, gpu.index)
    # Without a GPU instance there are no compute instances to query.
    cis = () if is_known(gis) and not gis else deferred(tables.compute_instances, gpu.index)
    return mig._replace(gis=gis, cis=cis)


def changing_gpus(gpus: tuple[ObservedGpu, ...], settings: Settings) -> list[str]:
    """Return the UUIDs of the GPUs that are known to differ from their layouts."""
    return [observed.gpu.uuid for observed in gpus if deferred(_needs_change, observed, settings) is True]


def _needs_change(observed_gpu: ObservedGpu, settings: Settings) -> bool:
    try:
        return needs_change(observed_gpu.gpu, settings.of(observed_gpu.gpu), observed_gpu.mig)
    except Refused:  # plan() raises it again
        return True


def _may_need_reset(observed_gpu: ObservedGpu, layout: Layout | None) -> bool:
    return (
        layout is not None
        and is_known(observed_gpu.mig)
        and may_need_reset(observed_gpu.gpu, observed_gpu.mig, layout.kind != MIG_OFF)
    )
