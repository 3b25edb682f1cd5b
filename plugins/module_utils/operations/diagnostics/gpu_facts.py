# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Gather a host's GPU facts: the driver, each GPU and its users, the NVLink fabric and the container runtimes.

A value that a GPU does not report, or that this account may not read, is null and comes with an error message; the
rest is still reported. Without the NVIDIA driver, no program is run for these facts.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from ...engine.host import Host
from ...engine.observations import File
from ...engine.unit_names import GPU_SHARING
from ...errors import BcdError, Refused, StepFailed
from ...formats.version import version_in
from ...nvidia import gpu as atoms
from ...nvidia.chips import WITH_FABRIC, generation_of_product
from ...nvidia.driver import library_version, loaded_driver
from ...nvidia.fabric import fabric_states, switches
from ...nvidia.gpu import Gpu, MigDevice
from ...nvidia.gpu_index import for_selectors
from ...nvidia.gpu_users import Holder, compute_apps_by_gpu, device_holders, gpu_nodes
from ...nvidia.mig.model import ComputeInstance, GpuInstance, describe_layout
from ...nvidia.mig.probe import Tables, device_uuids
from ...nvidia.mps import served_gpus
from ...nvidia.smi.client import ComputeApp, listed_gpus
from ...nvidia.smi.per_gpu import Row, Rows, has_driver, mig_mode
from ...system.container_runtime import installed, versions
from ...tenants.account import read_tenants
from ...tenants.model import HOLDS, Kind, Tenant, ids_of
from ...tenants.table import Action, blockers
from ...units.gpu_sharing.settings import MPS, TIMESLICE, Settings, check

TOOLKIT = "nvidia-ctk"

UNKNOWN_LAYOUT = {"layout": None, "mig_devices": None, "atoms": None}

SERVICE = "/etc/systemd/system/bcd-mps.service"

SharingLookup = Callable[[str, bool], Any]


class ReadErrors:
    """Collects an error message for each value that could not be read."""

    def __init__(self) -> None:
        self.messages: list[str] = []

    def attempt(self, where: str, read: Callable[..., Any], *args: Any) -> Any:
        """Return `read(*args)`, or record its error under `where` and return None."""
        try:
            return read(*args)
        except BcdError as error:
            self.messages.append(f"{where}: {error.message}")
            return None


def driver(host: Host) -> dict[str, str | None]:
    """Return the versions of the loaded driver and the library on disk, and the loaded driver's flavour."""
    running = loaded_driver(host)
    return {
        "loaded": running.version if running else None,
        "library": library_version(host),
        "flavour": running.flavour if running else None,
    }


def fabric(host: Host, rows: Rows) -> dict[str, Any]:
    """Return the number of NVSwitches and each GPU's fabric state, or {} without an NVLink fabric."""
    if not rows:
        return {}

    count = len(switches(host))
    if not (count or any(generation_of_product(gpu.name) in WITH_FABRIC for gpu, _row in rows)):
        return {}
    states = {
        gpu_state.uuid: {"state": gpu_state.state, "status": gpu_state.status}
        for gpu_state in fabric_states(host)
        if gpu_state.state or gpu_state.status
    }
    return {"switches": count, "gpus": states} if count or states else {}


def runtimes(host: Host) -> dict[str, str | None]:
    """Return the installed container runtimes and NVIDIA toolkit with their versions, which are None without a
    driver.
    """
    names: tuple[str, ...] = installed(host)
    if host.which(TOOLKIT):
        names += (TOOLKIT,)
    if not has_driver(host):
        return dict.fromkeys(names)
    version_of: dict[str, str] = versions(host)
    if TOOLKIT in names:
        version_of[TOOLKIT] = version_in(host.ask((TOOLKIT, "--version")).out)
    return {name: version_of.get(name) or None for name in names}


def capabilities(host: Host, rows: Rows) -> list[str]:
    """Return the host's capabilities for reservations. Holds need a GPU and root."""
    holding = ["binding.kubernetes", "cdi", "devices.limits"] if rows and host.uid() == 0 else []
    return [*holding, "nvml"] if has_driver(host) else []


def gpus(
    host: Host, rows: Rows, applied: Callable[[], Mapping[str, Any]]
) -> tuple[list[dict[str, Any]], tuple[str, ...]]:
    """Return each GPU's facts, and an error for each null value. An unresponsive GPU has only its identity.

    `applied` returns the last applied settings of the units, which show how the GPUs are shared.
    """
    errors = ReadErrors()
    reader = _GpuReader(host, rows, applied, errors)
    facts = [reader.facts(gpu, row) for gpu, row in rows]
    return facts, tuple(errors.messages)


class _GpuReader:
    """Runs the queries that cover all GPUs, and then gives each GPU's facts. A query that failed leaves None."""

    def __init__(self, host: Host, rows: Rows, applied: Callable[[], Mapping[str, Any]], errors: ReadErrors) -> None:
        self.errors = errors
        all_gpus = tuple(gpu for gpu, _row in rows)
        self.mig_devices = {}
        if any(_is_mig_enabled(row) for _gpu, row in rows):
            self.mig_devices = errors.attempt("gpus[].mig_devices[].uuid", _list_mig_devices, host)
        self.nodes = gpu_nodes(host, all_gpus)
        self.opened = errors.attempt("gpus[].holders", device_holders, host)
        self.claims = errors.attempt("gpus[].allocations", read_tenants, host, None, HOLDS)
        # Slurm's jobs are left out: that would query slurmctld, and mig-layout drains a node that slurm_gres set up.
        local = set(Kind) - {Kind.SLURM_JOB, Kind.SITE_SLURM}
        self.busy = errors.attempt("gpus[].busy", read_tenants, host, Action.REPARTITION, local)
        self.computing = errors.attempt("gpus[].processes", compute_apps_by_gpu, host, all_gpus)
        self.sharing = errors.attempt("gpus[].sharing", sharing_lookup, host, applied)
        self.tables = Tables(host)
        numbered = errors.attempt("gpus[].selector_index", for_selectors, host, all_gpus) or ()
        self.selector_indexes = {gpu.pci: gpu.selector_index for gpu in numbered if gpu.taken_before}
        self.pci_ids = {gpu.pci: gpu.pci_id for gpu in numbered if gpu.pci_id}

    def facts(self, gpu: Gpu, row: Row) -> dict[str, Any]:
        facts: dict[str, Any] = {"index": None}
        label = f"gpus[{gpu.pci}]"
        if gpu.index >= 0:
            facts["index"] = gpu.index
            label = f"gpus[{gpu.index}]"
        if gpu.pci in self.selector_indexes:
            facts["selector_index"] = self.selector_indexes[gpu.pci]
        facts.update(uuid=gpu.uuid, pci=gpu.pci, name=gpu.name)
        if gpu.pci in self.pci_ids:
            facts["pci_id"] = self.pci_ids[gpu.pci]
        return {**facts, **self._partitioning(gpu, row, label), **self._users(gpu, label)}

    def _partitioning(self, gpu: Gpu, row: Row, label: str) -> dict[str, Any]:
        mode = self.errors.attempt(f"{label}.mig_mode", mig_mode, row)
        facts = {"mig_mode": mode or None, **UNKNOWN_LAYOUT, "slices": None, "sharing": None}
        if mode is not None:
            layout = self.errors.attempt(f"{label}.layout", _layout_facts, self.tables, gpu, mode, self.mig_devices)
            facts.update(layout or {})
        if mode == "enabled":
            facts["slices"] = self.errors.attempt(f"{label}.slices", _slices, self.tables, gpu)
        if self.sharing:
            facts["sharing"] = self.sharing(gpu.uuid, mode == "enabled")
        return facts

    def _users(self, gpu: Gpu, label: str) -> dict[str, Any]:
        facts: dict[str, Any] = dict.fromkeys(("allocations", "busy", "holders", "processes"))
        if self.claims is not None:
            facts["allocations"] = _allocations(gpu, self.claims)
        if self.busy is not None:
            facts["busy"] = _descriptions(blockers(self.busy, Action.REPARTITION, ids_of(gpu)))
        if self.opened is not None:
            facts["holders"] = self.errors.attempt(f"{label}.holders", _holders, gpu, self.nodes[gpu.uuid], self.opened)
        if self.computing:
            facts["processes"] = self.errors.attempt(f"{label}.processes", _processes, *self.computing[gpu.uuid])
        return facts


def _is_mig_enabled(row: Row) -> bool:
    try:
        return mig_mode(row) == "enabled"
    except BcdError:  # reported with the GPU's own facts
        return False


def _layout_facts(
    tables: Tables, gpu: Gpu, mode: str, listed: dict[str, tuple[MigDevice, ...]] | None
) -> dict[str, Any]:
    """Return the layout, MIG devices and atoms of a responsive GPU."""
    whole = [{"id": gpu.uuid, "device_class": atoms.GPU}]
    if mode != "enabled":
        return {"layout": "off" if mode else None, "mig_devices": [], "atoms": whole}
    gis = tables.gpu_instances(gpu.index)
    cis = tables.compute_instances(gpu.index) if gis else ()
    order = sorted(cis, key=lambda ci: (ci.gi, ci.id))
    uuids = [None] * len(order) if listed is None else device_uuids(gpu.index, order, listed.get(gpu.uuid, ()))
    return {
        "layout": describe_layout(True, gis, cis),
        "mig_devices": [_mig_device_fact(gis, ci, uuid) for ci, uuid in zip(order, uuids)],
        "atoms": [{"id": atoms.mig_atom(gpu.uuid, ci.gi, ci.id), "device_class": atoms.MIG} for ci in order],
    }


def _slices(tables: Tables, gpu: Gpu) -> int:
    """Return the GPU's number of memory slices, derived from its instance placements."""
    return max(max(place.starts) + place.size for place in tables.placements(gpu.index))


def _mig_device_fact(gis: tuple[GpuInstance, ...], ci: ComputeInstance, uuid: str | None) -> dict[str, Any]:
    place = next((gi for gi in gis if gi.id == ci.gi), None)
    if place is None:
        raise StepFailed(f"nvidia-smi lists a compute instance of GPU instance {ci.gi}, but not that GPU instance.")
    return {
        "uuid": uuid,
        "profile": ci.profile_name,
        "gi": ci.gi,
        "ci": ci.id,
        "start": place.start,
        "size": place.size,
    }


def _list_mig_devices(host: Host) -> dict[str, tuple[MigDevice, ...]]:
    return {gpu.uuid: gpu.devices for gpu in listed_gpus(host)}


def _allocations(gpu: Gpu, holds: tuple[Tenant, ...]) -> list[str]:
    """Return the allocations that hold any part of the GPU, including those whose release is pending."""
    return list(dict.fromkeys(hold.name for hold in holds if hold.has_any(ids_of(gpu))))


def _descriptions(tenants: tuple[Tenant, ...]) -> list[str]:
    return list(dict.fromkeys(tenant.description for tenant in tenants))


def _holders(gpu: Gpu, nodes: tuple[str, ...], opened: dict[str, tuple[Holder, ...]]) -> list[dict[str, Any]]:
    """Return the processes that have the GPU's device nodes open, including monitoring tools."""
    if not nodes:
        raise StepFailed(f"The driver reports no device node for GPU {gpu.pci}. Check the kernel log.")
    holders = sorted({holder for node in nodes for holder in opened.get(node, ())})
    return [{"pid": holder.pid, "program": holder.program} for holder in holders]


def _processes(apps: tuple[ComputeApp, ...], error: str) -> list[dict[str, Any]]:
    if error:
        raise StepFailed(error)
    return [{"pid": app.pid, "name": app.name} for app in apps]


def sharing_lookup(host: Host, applied: Callable[[], Mapping[str, Any]]) -> SharingLookup:
    """Return a function that reports how a GPU is shared, given its UUID and whether MIG is enabled on it.

    `applied` returns the last applied settings; its errors propagate.
    """
    recorded = applied().get(GPU_SHARING)
    service = host.file(SERVICE)
    if recorded is None and service is None:
        return lambda gpu, mig_enabled: None

    settings = parse_sharing_settings(recorded)
    return lambda gpu, mig_enabled: sharing_fact(settings, service, gpu, mig_enabled)


def parse_sharing_settings(recorded: Any) -> Settings | None:
    """Return the applied gpu-sharing settings, or None if there are none or they are no longer valid."""
    try:
        return check(recorded) if isinstance(recorded, dict) else None
    except Refused:
        return None


def sharing_fact(settings: Settings | None, service: File | None, gpu: str, mig_enabled: bool) -> dict[str, Any] | None:
    """Return a GPU's sharing mode and replicas, or None if it is not shared.

    MPS applies to the GPUs named in the MPS service's file; `replicas` is None if the applied settings are
    unreadable. Time slicing applies to every GPU without MIG enabled.
    """
    if gpu in served_gpus(service):
        return {"mode": MPS, "replicas": settings.replicas if settings and settings.mode == MPS else None}
    if settings is not None and settings.mode == TIMESLICE and not mig_enabled:
        return {"mode": TIMESLICE, "replicas": settings.replicas}
    return None
