# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the current health of each GPU from nvidia-smi: ECC, row remapping, recovery action, slowdown and links."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, NamedTuple

from ..engine.host import Host
from ..errors import Hung, NotReady, StepFailed
from ..formats.pci_address import normalize_pci_address
from ..nvidia.driver import driver_gpus
from ..nvidia.gpu import Gpu
from ..nvidia.smi.client import smi_output
from ..nvidia.smi.errors import LOST as LOST_TEXT
from ..nvidia.smi.errors import quoted
from ..nvidia.smi.per_gpu import Row, is_drained, query_gpu_rows
from .inventory import Problems
from .verdicts import ECC_ERRORS, FABRIC_DEGRADED, FABRIC_UNHEALTHY, LOST, RECOVERY_RESET
from .xids import recovery_code

if TYPE_CHECKING:
    from xml.etree import ElementTree

NO_HANDLE = "Unable to determine the device handle"
UNLISTED = "The driver has this GPU, but nvidia-smi does not list it."
# The elements that say "Yes" to a problem. Newer drivers have replaced gpu_reset_status with the recovery action.
FLAGS = (
    ("remapped_rows/remapped_row_pending", "row-remap-pending", "A row remapping is pending."),
    ("remapped_rows/remapped_row_failure", "row-remap-failed", "A row remapping has failed."),
    ("retired_pages/pending_retirement", "page-retirement-pending", "A page retirement is pending."),
    ("ecc_errors/aggregate/sram_threshold_exceeded", "ecc-sram-threshold", "SRAM errors exceed the threshold."),
    ("ecc_errors/channel_repair_pending", "repair-pending", "The repair of a memory channel is pending."),
    ("ecc_errors/tpc_repair_pending", "repair-pending", "The repair of a processor cluster (TPC) is pending."),
    ("ecc_errors/unrepairable_memory", "memory-unrepairable", "The GPU has faulty memory that it cannot repair."),
    ("gpu_reset_status/reset_required", RECOVERY_RESET, "The driver requires a reset."),
    ("gpu_reset_status/drain_and_reset_recommended", RECOVERY_RESET, "The driver recommends a drain and a reset."),
)
SLOWDOWN = re.compile(r"clocks_(?:event|throttle)_reason_(hw_\w*slowdown)")


class Readings(NamedTuple):
    """The result of querying the GPUs, by PCI address.

    `uuids` has the driver's GPUs whose UUID is known, and `problems` an entry for each GPU whose health is known.
    `errors` explain the others.
    """

    uuids: Mapping[str, str] = {}
    problems: Mapping[str, Problems] = {}
    errors: tuple[str, ...] = ()
    lanes: Mapping[str, int] = {}  # of the PCIe link


def read_gpus(host: Host) -> Readings:
    """Query every GPU. A lost GPU is a problem of its own; a missing or mismatched driver is only an error."""
    bound = driver_gpus(host)
    uuids = {gpu.pci: gpu.uuid for gpu in bound if gpu.uuid}
    try:
        rows = query_gpu_rows(host)
    except (NotReady, StepFailed) as error:
        if isinstance(error, Hung) or LOST_TEXT in error.message or NO_HANDLE in error.message:
            return Readings(uuids, {gpu.pci: {LOST: error.message} for gpu in bound}, (error.message,))
        return Readings(uuids, errors=(error.message,))
    listed = {normalize_pci_address(gpu.pci) for gpu, _row in rows}
    problems: dict[str, Problems] = {
        gpu.pci: {} if is_drained(host, gpu.pci) else {LOST: UNLISTED} for gpu in bound if gpu.pci not in listed
    }
    responding = []
    for gpu, row in rows:
        address = normalize_pci_address(gpu.pci) or gpu.pci
        if gpu.uuid.startswith("GPU-"):
            uuids[address] = gpu.uuid
        if failure := _failure(row):
            problems[address] = failure
        else:
            responding.append(gpu)
    errors = []
    lanes: dict[str, int] = {}
    for selection in _selections(responding, len(rows)):
        try:
            elements = _parse_gpus(smi_output(host, "-q", "-x", *selection))
        except (NotReady, StepFailed) as error:
            errors.append(error.message)
            continue
        problems.update({address: dict(_problems(element)) for address, element in elements.items()})
        lanes.update({address: width for address, element in elements.items() if (width := _lanes(element, "current"))})
    return Readings(uuids, problems, tuple(dict.fromkeys(errors)), lanes)


def _failure(row: Row) -> Problems:
    """Return the problem of a GPU that does not answer a simple query."""
    try:
        mode = row["mig.mode.current"]
    except (NotReady, StepFailed) as error:
        mode = error.message
    else:
        if not any(text in mode for text in (LOST_TEXT, "requires reset", "Unknown Error")):
            return {}
        mode = f"nvidia-smi reports {mode}."
    return {RECOVERY_RESET if "requires reset" in mode else LOST: mode}


def _selections(responding: list[Gpu], total: int) -> list[tuple[str, ...]]:
    """Query all GPUs at once, unless a failed one would fail that query."""
    all_respond = len(responding) == total
    return [()] if responding and all_respond else [("-i", gpu.pci) for gpu in responding]


def parse_report(text: str) -> dict[str, Problems]:
    """Parse `nvidia-smi -q -x` into the problems of each GPU, by PCI address. Raises StepFailed."""
    return {address: dict(_problems(gpu)) for address, gpu in _parse_gpus(text).items()}


def _parse_gpus(text: str) -> dict[str, ElementTree.Element]:
    from xml.etree import ElementTree  # not for a converged pass

    try:
        gpus = ElementTree.fromstring(text).findall("gpu")
    except ElementTree.ParseError as error:
        raise StepFailed(f"nvidia-smi -q -x printed invalid XML ({error}): {quoted(text)}.") from None
    return {address: gpu for gpu in gpus if (address := normalize_pci_address(gpu.get("id", "")))}


def _problems(gpu: ElementTree.Element) -> Iterator[tuple[str, str]]:
    yield from ((code, message) for path, code, message in FLAGS if gpu.findtext(path) == "Yes")
    if count := _uncorrectable(gpu, "volatile"):
        yield ECC_ERRORS, f"Uncorrectable ECC errors since the driver was loaded: {count}."
    if count := _uncorrectable(gpu, "aggregate"):
        yield "ecc-lifetime", f"Uncorrectable ECC errors in the GPU's lifetime: {count}."
    action = gpu.findtext("gpu_recovery_action") or ""
    if code := recovery_code(action):
        yield code, f"The driver's recovery action is {action}."
    active = [match[1] for each in gpu.iter() if each.text == "Active" and (match := SLOWDOWN.fullmatch(each.tag))]
    if active:
        yield "slowdown", f"The hardware has lowered the clocks: {', '.join(active)}."
    width, widest = _lanes(gpu, "current"), _lanes(gpu, "max")
    if 0 < width < widest:
        yield "link-width", f"The PCIe link uses {width} of {widest} lanes."
    yield from _fabric_problems(gpu)


def _lanes(gpu: ElementTree.Element, kind: str) -> int:
    return _number(gpu.findtext(f"pci/*/link_widths/{kind}_link_width"))


def _fabric_problems(gpu: ElementTree.Element) -> Iterator[tuple[str, str]]:
    """A GPU uses no fabric before it has registered, or in MIG mode. Driver 570 has no summary yet."""
    if gpu.findtext("fabric/state") != "Completed" or gpu.findtext("mig_mode/current_mig") == "Enabled":
        return
    summary = gpu.findtext("fabric/health/summary")
    if summary == "Unhealthy" or (summary is None and gpu.findtext("fabric/health/route_unhealthy") == "True"):
        yield FABRIC_UNHEALTHY, "The NVLink fabric is unhealthy. Fabric Manager's log may have the cause."
    elif summary == "Limited Capacity":
        yield FABRIC_DEGRADED, "The NVLink fabric has limited capacity."


def _uncorrectable(gpu: ElementTree.Element, period: str) -> int:
    """Sum the counters of SRAM and DRAM. GPUs before Turing count double-bit errors instead."""
    counters = [each for each in gpu.iterfind(f"ecc_errors/{period}/*") if "_uncorrectable" in each.tag]
    return sum(_number(each.text) for each in (*counters, *gpu.iterfind(f"ecc_errors/{period}/double_bit/total")))


def _number(text: str | None) -> int:
    """Return the number in "3" or "16x", and 0 for a placeholder."""
    match = re.fullmatch(r"([0-9]{1,20})x?", text or "")
    return int(match[1]) if match else 0
