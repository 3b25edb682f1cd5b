# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Run nvidia-smi and parse its output, for every driver generation.

nvidia-smi prints errors on standard output and its exit status is unreliable, so both are checked. Unrecognized
output raises an error that quotes it.

A step's effects name the queries that it invalidates by command-line prefix. Each unit has its own field list, so a
step invalidates only that unit's query. While no step affects it, all units share one combined query, and nvidia-smi
runs once per pass (see `query_shared`).
"""

from __future__ import annotations

import re
from typing import NamedTuple

from ...engine.host import Host
from ...engine.observations import Answer
from ...errors import StepFailed
from ...limits import MAX_DIGITS
from ..driver import VERSION_FILE
from ..gpu import ListedGpu, MigDevice
from .errors import (
    LOST_GPU_LINE,
    NO_GPU,
    Rows,
    SmiFailed,
    checked_output,
    incomplete_rows_error,
    quoted,
    reports_lost_gpu,
)

SMI = "nvidia-smi"
CSV = "--format=csv,noheader,nounits"
IDENTITY_FIELDS = ("index", "uuid", "pci.bus_id", "name")  # every per-GPU query starts with these fields
FABRIC = ("index", "uuid", "fabric.state", "fabric.status")
MODES = ("index", "uuid", "mig.mode.current")  # the current modes, unaffected by mig-layout's steps
LAYOUT_FIELDS = (*IDENTITY_FIELDS, "mig.mode.current", "mig.mode.pending")  # mig-layout's query
# The query of gpu-settings.
SETTINGS_FIELDS = (
    *IDENTITY_FIELDS,
    "power.limit",
    "power.min_limit",
    "power.max_limit",
    "persistence_mode",
    "ecc.mode.current",
    "ecc.mode.pending",
)
GENERAL_FIELDS = (*IDENTITY_FIELDS, "count", "memory.total", "persistence_mode", "compute_mode")
# The combined query of all units. It has no volatile fields. A driver that lacks one of the
# fields rejects the whole query, so it has no driver_version either, which branch 610 deprecates.
SHARED_FIELDS = tuple(dict.fromkeys((*GENERAL_FIELDS, *SETTINGS_FIELDS, *LAYOUT_FIELDS)))
SHARED_FIELDS_WITH_FABRIC = (*SHARED_FIELDS, "fabric.state", "fabric.status")
FABRIC_FROM = 535  # the first branch with the fabric fields
APP_FIELDS = ("gpu_uuid", "pid", "process_name")
LIST = (SMI, "-L")
APPS = (SMI, f"--query-compute-apps={','.join(APP_FIELDS)}", "--format=csv,noheader")
MIG = f"{SMI} mig"  # the prefix of all commands on MIG instances

TIMEOUT = 60.0  # seconds; nvidia-smi hangs if the driver does not match the GPU
BRANCH = re.compile(r" (\d+)\.\d[\d.]* ")

GPU_LINE = re.compile(r"GPU (\d{1,9}): (.+) \(UUID: (GPU-[^\s)]+)\)")
MIG_DEVICE_LINE = re.compile(r" +MIG (\S+) +Device +(\d{1,9}): \(UUID: (MIG-[^\s)]+)\)")


class ComputeApp(NamedTuple):
    """A compute process. For a process in a MIG device, `gpu_uuid` is the parent GPU's."""

    gpu_uuid: str
    pid: int
    name: str


def query(fields: tuple[str, ...]) -> tuple[str, ...]:
    """Return the command that queries the fields of every GPU, one row each and without units."""
    return (SMI, f"--query-gpu={','.join(fields)}", CSV)


def query_line(fields: tuple[str, ...]) -> str:
    """Return the command-line prefix by which effects name `query`."""
    return " ".join(query(fields)[:2])


def run_smi(host: Host, *arguments: str) -> Answer:
    """Run nvidia-smi without checking the result. The exit status is 127 if it is not installed."""
    return host.ask((SMI, *arguments), TIMEOUT)


def smi_output(host: Host, *arguments: str, silent: bool = False) -> str:
    """Return nvidia-smi's output, or "" if there is no GPU. Raise the error from `classify_error` if it failed.

    Empty output is an error unless `silent` is true.
    """
    return checked_output(host, run_smi(host, *arguments), arguments, silent)


def query_gpus(host: Host, fields: tuple[str, ...], gpu: str = "") -> Rows:
    """Return one row of text fields per GPU, or only the row of `gpu`, which is passed to -i.

    Placeholders such as "[N/A]" are kept (see `gpu.field_value`). Raise NotReady if no driver is running, and
    StepFailed for other errors.
    """
    return _require_complete(_query_rows(host, fields, gpu), gpu)


def query_shared(host: Host, fields: tuple[str, ...], gpu: str = "") -> Rows:
    """Return the rows of `query_gpus`, taken from the combined query of all units where possible.

    Query only these fields if a planned step affects them, or if the driver rejects the combined query.
    """
    candidates = () if host.predicts_output(query(fields)) else _shared_queries(host)
    for shared_fields in candidates:
        if not {*fields} <= {*shared_fields}:
            continue
        try:
            rows = _query_rows(host, shared_fields, gpu)
        except StepFailed as error:
            if not is_unknown_field_error(error):
                raise
            continue
        return _require_complete(tuple({field: row[field] for field in fields} for row in rows), gpu)
    return query_gpus(host, fields, gpu)


def is_unknown_field_error(error: StepFailed) -> bool:
    """Return whether nvidia-smi rejected a query field."""
    return isinstance(error, SmiFailed) and error.no_field


def loaded_branch(host: Host) -> int:
    """Return the loaded driver's branch, or 0 if it is not known."""
    version = (host.read(VERSION_FILE) or "").partition("\n")[0]
    match = BRANCH.search(f"{version} ")
    return int(match[1]) if match else 0


def _shared_queries(host: Host) -> tuple[tuple[str, ...], ...]:
    """Return the combined field lists to try, starting with the widest that the loaded driver should support."""
    with_fabric = loaded_branch(host) >= FABRIC_FROM
    return (SHARED_FIELDS_WITH_FABRIC, SHARED_FIELDS) if with_fabric else (SHARED_FIELDS,)


def _query_rows(host: Host, fields: tuple[str, ...], gpu: str) -> Rows:
    selector = ("-i", gpu) if gpu else ()
    return parse_csv(smi_output(host, *query(fields)[1:], *selector), fields)


def _require_complete(rows: Rows, gpu: str) -> Rows:
    """Return the rows if there is exactly one for `gpu`, or if their counts and indexes show no missing GPU."""
    expected = [{"count": str(len(rows)), "index": str(at)} for at in range(len(rows))]
    reported = [{key: row.get(key, position[key]) for key in position} for row, position in zip(rows, expected)]
    if len(rows) == 1 if gpu else reported == expected:
        return rows

    raise incomplete_rows_error(rows, gpu)


def parse_csv(text: str, fields: tuple[str, ...]) -> Rows:
    """Parse --format=csv,noheader. The last field may contain commas. Raise StepFailed for a malformed line."""
    rows = []
    for line in text.splitlines():
        cells = line.split(", ", len(fields) - 1)
        has_huge_number = any(len(cell) > MAX_DIGITS and cell.strip().isdecimal() for cell in cells)
        if len(cells) != len(fields) or has_huge_number or not all(cell.strip() for cell in cells[:-1]):
            raise StepFailed(f"Unexpected nvidia-smi output {quoted(line)}: expected {len(fields)} values.")
        rows.append({field: cell.strip() for field, cell in zip(fields, cells)})
    return tuple(rows)


def listing(host: Host) -> str:
    """Return the output of `nvidia-smi -L`, or "" if there is no GPU."""
    return smi_output(host, *LIST[1:])


def listed_gpus(host: Host) -> tuple[ListedGpu, ...]:
    """Return the responding GPUs and their MIG devices. `nvidia-smi -L` fails for a lost GPU, but lists the rest."""
    answer = run_smi(host, *LIST[1:])
    if reports_lost_gpu(answer) and GPU_LINE.search(answer.out):
        return parse_list(LOST_GPU_LINE.sub("", answer.out), allow_gaps=True)
    return parse_list(checked_output(host, answer, LIST[1:], silent=False))


def parse_list(text: str, allow_gaps: bool = False) -> tuple[ListedGpu, ...]:
    """Parse `nvidia-smi -L`. Raise StepFailed for an unrecognized line or a gap in the indexes."""
    listed: list[ListedGpu] = []
    for line in text.splitlines():
        gpu = GPU_LINE.fullmatch(line)
        device = MIG_DEVICE_LINE.fullmatch(line)
        if gpu and (allow_gaps or int(gpu.group(1)) == len(listed)):
            listed.append(ListedGpu(int(gpu.group(1)), gpu.group(2), gpu.group(3)))
        elif device and listed and int(device.group(2)) == len(listed[-1].devices):
            mig_device = MigDevice(device.group(1), int(device.group(2)), device.group(3))
            listed[-1] = listed[-1]._replace(devices=(*listed[-1].devices, mig_device))
        elif line.strip() and not NO_GPU.fullmatch(line.strip()):
            raise StepFailed(
                f"Unexpected line in the output of nvidia-smi -L: {quoted(line)}. Expected the next GPU or MIG device."
            )
    return tuple(listed)


def used_memory(host: Host) -> dict[tuple[str, int], int]:
    """Return the MiB that each compute process uses, by GPU UUID and PID, as far as the driver tells."""
    fields = ("gpu_uuid", "pid", "used_memory")
    rows = parse_csv(smi_output(host, f"--query-compute-apps={','.join(fields)}", CSV, silent=True), fields)
    known = (row for row in rows if row["pid"].isdecimal() and row["used_memory"].isdecimal())
    return {(row["gpu_uuid"], int(row["pid"])): int(row["used_memory"]) for row in known}


def compute_apps(host: Host, gpu: str = "") -> tuple[ComputeApp, ...]:
    """Return the compute processes of all GPUs, or only of `gpu`, which is passed to -i."""
    selector = ("-i", gpu) if gpu else ()
    rows = parse_csv(smi_output(host, *APPS[1:], *selector, silent=True), APP_FIELDS)
    for row in rows:
        if not row["pid"].isdecimal():
            raise StepFailed(f"nvidia-smi lists a compute process with the invalid PID {row['pid']!r}.")
    return tuple(ComputeApp(row["gpu_uuid"], int(row["pid"]), row["process_name"]) for row in rows)
