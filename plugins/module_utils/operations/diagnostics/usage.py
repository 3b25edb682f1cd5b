# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the rows of the table of GPUs: for each device, who has it, under which account, and since when."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from functools import cached_property
from typing import Any

from ...engine.host import Host
from ...engine.predicted_host import deferred, is_known
from ...errors import BcdError
from ...holds.probe import read_held
from ...holds.slices import read_slices
from ...holds.state import Held
from ...holds.users import Users, hold_of
from ...nvidia.clients import is_service_program
from ...nvidia.containers import find_containers
from ...nvidia.gpu import is_slot
from ...nvidia.smi.client import used_memory
from ...system.processes import read_cgroup, read_identity, read_start
from ...tenants.container_names import ContainerNames
from ...tenants.model import Kind, Tenant
from .owners import Facts, label, labels, mig_part, owned_slots, owners_of, part_owners

HOLD_KINDS = (Kind.HOLD.value, Kind.KUBERNETES_HOLD.value)


def read_usage(host: Host, gpus: Sequence[Facts], tenants: Sequence[Tenant]) -> list[dict[str, Any]]:
    """Return a row for each whole GPU, MIG device and held slot of these GPUs, which have their `owners`."""
    usage = _Usage(host, tenants)
    return [usage.row(gpu, *device) for gpu in gpus for device in _devices(gpu)]


def _devices(gpu: Facts) -> Iterator[tuple[str, str | None, list[Facts]]]:
    """Yield the part, the model and the owners of each device. A shared GPU also has a row of its own."""
    owners = owners_of(gpu)
    slots = [f"s{slot}" for slot in owned_slots(owners)]
    if not gpu["mig_devices"]:
        yield "", gpu["name"], [owner for owner in owners if not (slots and owner["parts"])]
    for device in gpu["mig_devices"] or ():
        yield mig_part(device), device["profile"], part_owners(owners, mig_part(device))
    for slot in slots:
        yield slot, "slot", part_owners(owners, slot)


class _Usage:
    """Reads each source at most once. A value that cannot be read is left out: the tenants report the cause."""

    def __init__(self, host: Host, tenants: Sequence[Tenant]) -> None:
        self._host = host
        self._tenants = [tenant for tenant in tenants if tenant.devices is not None]

    def row(self, gpu: Facts, part: str, model: str | None, owners: list[Facts]) -> dict[str, Any]:
        atom = f"{gpu['uuid']}/{part}".rstrip("/")
        holds = [self._holds[it["name"]] for it in owners if it["kind"] in HOLD_KINDS and it["name"] in self._holds]
        pids = self._pids(atom, holds)
        memory = [self._memory[key] for pid in pids if (key := (gpu["uuid"], pid)) in self._memory]
        starts = [held.since for held in holds if held.since] or list(filter(None, map(self._start, pids)))
        is_divided = not part and (gpu["mig_mode"] == "enabled" or bool(owned_slots(owners_of(gpu))))
        return {
            "device": f"{gpu['pci'] if gpu['index'] is None else gpu['index']}/{part}".rstrip("/"),
            "id": atom,
            "model": model,
            "health": gpu["health"],
            "problems": gpu["problems"],
            "owners": self._labels(gpu, owners, is_divided=is_divided),
            "idle": bool(holds) and all(map(self._is_idle, holds)),
            "accounts": sorted(set(filter(None, map(self._account, pids)))),
            "memory_mib": sum(memory) if memory else None,
            "since": min(starts, default=None),
        }

    def _labels(self, gpu: Facts, owners: list[Facts], *, is_divided: bool) -> list[str]:
        """Return the owners in words."""
        if is_divided and not owners:
            return ["no MIG device" if gpu["mig_mode"] == "enabled" else "shared"]
        clients = [holder for holder in gpu["holders"] or () if not is_service_program(holder["program"])]
        if clients and not owners_of(gpu):
            return [*labels(gpu, owners), *(f"opened by {it['pid']} ({it['program']})" for it in clients)]
        covered = self._covered(owners)
        return [text for text in labels(gpu, owners) if text not in covered]

    def _covered(self, owners: list[Facts]) -> set[str]:
        """Return the labels of the processes for which a container among the owners stands."""
        if not any(owner["kind"] == Kind.GPU_CONTAINER.value for owner in owners):
            return set()
        containers = {tenant.container for tenant in self._tenants if tenant.kind is Kind.GPU_CONTAINER} - {""}
        inside = {it.name for it in self._tenants if it.kind is Kind.PROCESS and it.container in containers}
        return {label(it) for it in owners if it["kind"] == Kind.PROCESS.value and it["name"] in inside}

    def _pids(self, atom: str, holds: Sequence[Held]) -> list[int]:
        """Return the processes that compute on the device, or else the first of each container that has it."""
        users = [tenant for tenant in self._tenants if tenant.has_any([atom])]
        pids = [tenant.pid for tenant in users if tenant.kind is Kind.PROCESS and tenant.pid]
        containers = (tenant.name.partition(" ")[0] for tenant in users if tenant.kind is Kind.GPU_CONTAINER)
        pids = pids or [self._first_pids[short_id] for short_id in containers if short_id in self._first_pids]
        if is_slot(atom):
            return [pid for pid in pids if hold_of(self._host, pid) in [held.allocation for held in holds]]
        return list(dict.fromkeys(pids))

    def _is_idle(self, held: Held) -> bool:
        use = deferred(self._users.describe_use, held)
        return is_known(use) and not use

    def _account(self, pid: int) -> str:
        """Return a process's account. In a login or a rootless container that is the person's, whatever its UID."""
        with suppress(BcdError):
            uid = read_cgroup(self._host, pid).user or next(iter(read_identity(self._host, pid).uids), "")
            return uid and ContainerNames(self._host).account(uid)
        return ""

    def _start(self, pid: int) -> int | None:
        with suppress(BcdError):
            return read_start(self._host, pid)
        return None

    @cached_property
    def _holds(self) -> Mapping[str, Held]:
        with suppress(BcdError):
            return {name: held for name, held in read_held(self._host, self._host.uid() == 0).items() if not held.error}
        return {}

    @cached_property
    def _users(self) -> Users:
        return Users(self._host, deferred(read_slices, self._host))

    @cached_property
    def _memory(self) -> Mapping[tuple[str, int], int]:
        with suppress(BcdError):
            return used_memory(self._host)
        return {}

    @cached_property
    def _first_pids(self) -> Mapping[str, int]:
        """The first process of each container with a GPU, by its short ID."""
        with suppress(BcdError):
            return {
                read_cgroup(self._host, it.pids[0]).container: int(it.pids[0]) for it in find_containers(self._host)
            }
        return {}
