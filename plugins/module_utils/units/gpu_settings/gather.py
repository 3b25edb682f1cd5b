# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Gather the power limits that differ from the GPUs' defaults, and the ECC modes."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ...engine.findings import Applied, Findings, Part, left_out
from ...engine.host import Host
from ...nvidia.driver import loaded_driver
from ...nvidia.gpu import MODES, Gpu
from ...nvidia.persistence import ENABLE
from ...nvidia.smi.client import IDENTITY_FIELDS
from ...nvidia.smi.per_gpu import Row, each_gpu
from .plan import DECIMAL, SERVICE
from .settings import ECC, WATTS

QUERIED = (*IDENTITY_FIELDS, "power.limit", "power.default_limit", "ecc.mode.current", "ecc.mode.pending")


def gather(host: Host, applied: Applied) -> Findings:
    """Propose the values that all GPUs share for the host, and the others by PCI address.

    nvidia-smi does not report a default ECC mode, so the mode is always proposed.
    """
    gpus: list[tuple[int, str, dict[str, Any]]] = []
    notes: list[str] = []
    if loaded_driver(host):
        gpus = [(gpu.index, gpu.pci, _settings_of(gpu, row, notes)) for gpu, row in each_gpu(host, QUERIED)]
    first = gpus[0][2] if gpus else {}
    shared = {key: value for key, value in first.items() if all(values.get(key) == value for *_ids, values in gpus)}
    parts = [Part(key, {key: value}) for key, value in shared.items()]
    for index, pci, values in gpus:
        own = {key: value for key, value in values.items() if key not in shared}
        if own:
            parts.append(Part(f"GPU {index}", {"gpus": [{"select": {"pci": pci}, **own}]}))
    if applied is not None:
        parts = [part._replace(adds_to_applied=_is_unmanaged(part, applied)) for part in parts]
    return Findings(tuple(parts), tuple(notes), harmless=(SERVICE.path, " ".join(ENABLE)))


def _is_unmanaged(part: Part, applied: Mapping[str, Any]) -> bool:
    """Return whether the applied settings have none of the part's. ECC that is on is the usual mode, and no setting."""
    [values] = part.settings.get("gpus", [part.settings])
    managed = {key for entry in (applied, *applied.get("gpus", ())) for key in entry}
    return values != {ECC: True} and managed.isdisjoint(values.keys() & {WATTS, ECC})


def _settings_of(gpu: Gpu, row: Row, notes: list[str]) -> dict[str, Any]:
    """Return one GPU's settings. Add a note if its ECC mode is left out."""
    values: dict[str, Any] = {}
    limit = row["power.limit"]
    ecc = row["ecc.mode.current"]
    if DECIMAL.fullmatch(limit) and limit != row["power.default_limit"]:
        values[WATTS] = round(float(limit))
    if ecc in MODES and ecc != row["ecc.mode.pending"]:
        notes.append(left_out(f"the ECC mode of GPU {gpu.index}", "It changes at the GPU's next reset."))
    elif ecc in MODES:
        values[ECC] = MODES[ecc]
    return values
