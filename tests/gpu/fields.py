# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The fields of `nvidia-smi --query-gpu`, for every stand-in in Python. A new field is one row of FIELDS."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Callable, NamedTuple

from .cards import Card, Nvml

if TYPE_CHECKING:
    from .model import Machine

NO_VALUE = "[N/A]"
NOT_SUPPORTED = 3  # NVML's code
MODE_WORDS = {"DEFAULT": "Default", "EXCLUSIVE_PROCESS": "Exclusive_Process", "PROHIBITED": "Prohibited"}
COMPUTE_CAPABILITIES = {"Turing": "7.5", "Ampere": "8.0", "Ada": "8.9", "Hopper": "9.0"}
POWER_RANGE = "nvmlDeviceGetPowerManagementLimitConstraints"


class Field(NamedTuple):
    """One field. `value` returns what nvidia-smi prints without the unit, or raises Nvml."""

    value: Callable[[Machine, Card], object]
    call: str = ""  # the call of the library behind it, so that a test can let it fail
    unit: str = ""
    is_static: bool = False  # a lost GPU still has it
    since: int = 0  # the first driver branch that has it


def _require(is_supported: object) -> None:
    if not is_supported:
        raise Nvml(NOT_SUPPORTED)


def _mode(is_on: bool, is_supported: bool = True) -> str:
    _require(is_supported)
    return "Enabled" if is_on else "Disabled"


def _has_mig(machine: Machine, card: Card) -> bool:
    return card.kind.mig and "nomig" not in machine.nvml


def _power_limit(_machine: Machine, card: Card) -> str:
    _require(card.kind.power)
    return f"{card.power:.2f}"


def _min_limit(_machine: Machine, card: Card) -> str:
    _require(card.kind.power)
    return f"{card.kind.power[0]:.2f}"


def _max_limit(_machine: Machine, card: Card) -> str:
    _require(card.kind.power)
    return f"{card.kind.power[1]:.2f}"


def _total_memory(_machine: Machine, card: Card) -> int:
    _require(card.kind.memory_mib)
    return card.kind.memory_mib


def fabric(card: Card) -> tuple[str, str]:
    """A GPU's fabric state and status."""
    return card.fabric or "N/A", "Success" if card.fabric == "Completed" else "N/A"


def _labelled(machine: Machine, label: str, value: str) -> str:
    """Branches 535 to 555 label a fabric value, and 580 does not. Those between are not recorded."""
    return f"{label:<7}{value}" if machine.branch < 580 else value


FIELDS = {
    "index": Field(lambda machine, card: machine.cards.index(card), is_static=True),
    "uuid": Field(lambda _, card: card.uuid, is_static=True),
    "name": Field(lambda _, card: card.kind.name, is_static=True),
    "serial": Field(lambda _, _card: NO_VALUE, is_static=True),
    "count": Field(lambda machine, _: len(machine.cards), is_static=True),
    "driver_version": Field(lambda machine, _: machine.loaded, is_static=True),
    "pci.bus_id": Field(lambda _, card: card.pci, is_static=True),
    "pci.device_id": Field(lambda _, card: f"{card.kind.pci_id.upper().replace('X', 'x')}10DE", is_static=True),
    "compute_cap": Field(lambda _, card: COMPUTE_CAPABILITIES.get(card.kind.architecture, "10.0")),
    "compute_mode": Field(lambda _, card: MODE_WORDS[card.compute_mode], "nvmlDeviceGetComputeMode"),
    "persistence_mode": Field(lambda _, card: _mode(card.persistence)),
    "memory.total": Field(_total_memory, unit="MiB"),
    "memory.used": Field(lambda _, card: sum(process.memory_mib for process in card.processes), unit="MiB"),
    "power.draw": Field(_power_limit, unit="W"),
    "power.limit": Field(_power_limit, "nvmlDeviceGetPowerManagementLimit", unit="W"),
    "power.min_limit": Field(_min_limit, POWER_RANGE, unit="W"),
    "power.max_limit": Field(_max_limit, POWER_RANGE, unit="W"),
    "power.default_limit": Field(_max_limit, "nvmlDeviceGetPowerManagementDefaultLimit", unit="W"),
    "ecc.mode.current": Field(lambda _, card: _mode(card.ecc, card.kind.ecc), "nvmlDeviceGetEccMode"),
    "ecc.mode.pending": Field(lambda _, card: _mode(card.ecc_pending, card.kind.ecc), "nvmlDeviceGetEccMode"),
    "mig.mode.current": Field(lambda machine, card: _mode(card.mig, _has_mig(machine, card)), "nvmlDeviceGetMigMode"),
    "mig.mode.pending": Field(
        lambda machine, card: _mode(card.mig_pending, _has_mig(machine, card)), "nvmlDeviceGetMigMode"
    ),
    "fabric.state": Field(
        lambda machine, card: _labelled(machine, "state", fabric(card)[0]), "nvmlDeviceGetGpuFabricInfo", since=535
    ),
    "fabric.status": Field(
        lambda machine, card: _labelled(machine, "status", fabric(card)[1]), "nvmlDeviceGetGpuFabricInfo", since=535
    ),
}


def field_text(machine: Machine, card: Card, name: str) -> str:
    """Return a field's text, in brackets where the library had no value."""
    field = FIELDS[name]
    try:
        if card.dead == "fields" and not field.is_static:
            raise Nvml(15)
        if field.call:
            machine.check(field.call)
        return str(field.value(machine, card))
    except Nvml as fault:
        if fault.code != NOT_SUPPORTED:
            return f"[{fault.words}]"
        return "[Unknown Error]" if name == "power.limit" and card.kind.power else NO_VALUE


def rejection(name: str) -> tuple[int, str]:
    """Return the exit status and the output of a query with an unknown field."""
    return 2, f'Field "{name}" is not a valid field to query.\n\n'


def answer_query(names: list[str], gpus: Iterable[Mapping[str, str]]) -> tuple[int, str]:
    """Answer a query without header or units, for a stand-in that keeps each GPU as texts by field."""
    for name in names:
        if name not in FIELDS:
            return rejection(name)
    return 0, "".join(", ".join(gpu.get(name, NO_VALUE) for name in names) + "\n" for gpu in gpus)
