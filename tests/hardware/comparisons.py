# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Compare the modules' results with nvidia-smi's own answers."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

FIELDS = (
    *("uuid", "pci.bus_id", "name", "driver_version", "mig.mode.current", "compute_mode"),
    *("power.limit", "power.min_limit", "ecc.mode.current", "ecc.mode.pending", "persistence_mode"),
    "ecc.errors.uncorrected.volatile.total",
)
Gpu = Mapping[str, str]
Results = Mapping[str, Any]


class Comparison(NamedTuple):
    """One answer, from both."""

    subject: str
    bcd: object
    nvidia_smi: object


def lowest_power_limits(gpus: Sequence[Gpu]) -> dict[str, int]:
    """Return the lowest limit of each GPU that has one, by UUID."""
    limits = {gpu["uuid"]: gpu["power.min_limit"] for gpu in gpus}
    return {uuid: math.ceil(float(limit)) for uuid, limit in limits.items() if limit[0].isdecimal()}


def compare(results: Results, gpus: Sequence[Gpu], processes: Sequence[Sequence[str]]) -> Iterator[Comparison]:
    """Yield every comparison. Each of the `processes` is a GPU's UUID and a PID."""
    facts = results["host_info"].get("ansible_facts", {}).get("bcd", {})
    yield Comparison("the driver", facts.get("driver", {}).get("loaded"), gpus[0]["driver_version"])
    yield Comparison(
        "each GPU's UUID, address, name and MIG mode",
        [(it["uuid"], it["pci"], it["name"], it["mig_mode"] == "enabled") for it in facts.get("gpus") or ()],
        [(it["uuid"], it["pci.bus_id"], it["name"], it["mig.mode.current"] == "Enabled") for it in gpus],
    )
    owners = [(gpu["uuid"], owner) for gpu in results["host_status"].get("gpus") or () for owner in gpu["owners"] or ()]
    yield Comparison(
        "the processes that compute",
        sorted({(uuid, it["name"].split()[0]) for uuid, it in owners if it["kind"] == "process" and it["certain"]}),
        sorted({(uuid, pid) for uuid, pid in processes}),
    )
    findings = results["gpu_health"].get("findings", ())
    yield Comparison(
        "the GPUs with uncorrectable errors",
        [it["uuid"] for it in findings if it["code"] == "ecc-uncorrectable"],
        [it["uuid"] for it in gpus if it[FIELDS[-1]].isdecimal() and int(it[FIELDS[-1]])],
    )
    busy = {uuid for uuid, _pid in processes}
    whole = [it["uuid"] for it in gpus if it["mig.mode.current"] != "Enabled"]
    yield Comparison(
        "the whole GPUs that are free, and pass the CUDA test",
        [it["id"] for it in results["gpu_verify"].get("devices", ()) if it["status"] == "passed" and it["id"] in whole],
        [uuid for uuid in whole if uuid not in busy],
    )
    lowest = lowest_power_limits(gpus)
    yield Comparison(
        "the number of power limits to lower",
        sum("power limit" in step["action"] for step in results["gpu_settings"].get("steps", ())),
        sum(float(it["power.limit"]) != lowest[it["uuid"]] for it in gpus if it["uuid"] in lowest),
    )
