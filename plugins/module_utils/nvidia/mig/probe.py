# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Query and parse the listings of `nvidia-smi mig`: profiles, placements and instances.

Column positions differ between drivers, so rows are matched by pattern. An unexpected line raises StepFailed with
its text.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence
from itertools import cycle
from typing import Any, TypeVar

from ...engine.host import Host
from ...engine.observations import Answer
from ...engine.predicted_host import deferred
from ...errors import StepFailed
from ..gpu import Gpu, ListedGpu, MigDevice
from ..smi.client import listed_gpus, run_smi
from ..smi.errors import classify_error, quoted, reports_lost_gpu
from .layout_syntax import parse_profile
from .model import ComputeInstance, GpuInstance, OfferedProfile, Placements, require_profile

Row = TypeVar("Row")

GPU_INSTANCE = re.compile(r"\|\s+(\d{1,9})\s+MIG (\S+)\s+(\d{1,9})\s+(\d{1,9})\s+(\d{1,9}):(\d{1,9})\s*\|")
COMPUTE_INSTANCE = re.compile(
    r"\|\s+(\d{1,9})\s+(\d{1,9})\s+MIG (\S+)\s+(\d{1,9})\*?\s+(\d{1,9})\s+(\d{1,9}):(\d{1,9})\s*\|"
)
BORDER = re.compile(r"\+-+\+")
HEADING = re.compile(r"\| *[A-Z].*\|")
RULE = re.compile(r"\|=+\|")

OFFERED = re.compile(
    r"\|\s+(\d{1,9})\s+MIG (\S+)\s+(\d{1,9})\s+(\d{1,9})/(\d{1,9})\s+(\d{1,9}(?:\.\d+)?)\s+\S+(?:\s+\d+){3}\s*\|"
)
OFFERED_SECOND_LINE = re.compile(r"\|(?:\s+\d+){3}\s*\|")  # a profile's second line: copy engines, JPEG, OFA
PLACEMENTS = re.compile(r"GPU +(\d{1,9}) Profile ID +(\d{1,9}) Placements? *: \{(\d{1,9}(?:,\d{1,9})*)\}:(\d{1,9})")

NONE_FOUND = re.compile(r"No (?:GPU|compute) instances found: Not Found")
# MIG mode is off, or the GPU has no MIG: exit status 6 up to R535, 0 since 550.
NO_MIG = re.compile(r"No MIG-(?:enabled|supported) devices found\.")


class Tables:
    """The MIG listings by GPU index. They are empty for a GPU whose MIG mode is off.

    Each listing is queried once for all GPUs. If that fails or omits a GPU, the GPU is queried alone, so one failed
    GPU does not hide the others.
    """

    def __init__(self, host: Host) -> None:
        self._host = host
        self._cache: dict[str, dict[int, tuple[Any, ...]] | None] = {}

    def offered(self, gpu: int) -> tuple[OfferedProfile, ...]:
        """Return the GPU's profiles. From driver 550 on, this also works with MIG mode off."""
        return self._rows(gpu, "-lgip", parse_lgip)

    def placements(self, gpu: int) -> tuple[Placements, ...]:
        """Return the placements of each profile. From driver 550 on, this also works with MIG mode off."""
        return self._rows(gpu, "-lgipp", parse_lgipp)

    def gpu_instances(self, gpu: int) -> tuple[GpuInstance, ...]:
        return self._rows(gpu, "-lgi", parse_lgi)

    def compute_instances(self, gpu: int) -> tuple[ComputeInstance, ...]:
        return self._rows(gpu, "-lci", parse_lci)

    def _rows(self, gpu: int, option: str, parse: Callable[[str], tuple[tuple[int, Row], ...]]) -> tuple[Row, ...]:
        if option not in self._cache:
            self._cache[option] = _list_all_gpus(self._host, option, parse)
        by_gpu = self._cache[option]
        if by_gpu is not None and not by_gpu:
            return ()
        if by_gpu and gpu in by_gpu:
            return by_gpu[gpu]

        return _list_one_gpu(self._host, gpu, option, parse)


class Devices:
    """The MIG devices of all GPUs, from a single `nvidia-smi -L`."""

    def __init__(self, host: Host) -> None:
        self._host = host
        self._listed: tuple[ListedGpu, ...] | None = None

    def filling(self, gpu: Gpu, gis: tuple[GpuInstance, ...]) -> tuple[ComputeInstance, ...]:
        """Infer the compute instances of a GPU on which each GPU instance is filled by a single one.

        Raise StepFailed for any other GPU. The caller then needs `mig -lci`.
        """
        if not gis:
            return ()
        if self._listed is None:
            self._listed = deferred(listed_gpus, self._host)
        names = [device.profile for one in self._listed if one.uuid == gpu.uuid for device in one.devices]
        filled = all(require_profile(name).compute == require_profile(name).slices for name in names)
        if not filled or sorted(names) != sorted(gi.profile_name for gi in gis):
            raise StepFailed(f"Cannot infer the compute instances of GPU {gpu.index} from nvidia-smi -L.")
        return tuple(ComputeInstance(gi.id, 0, gi.profile_name, gi.profile_id, 0, gi.size) for gi in gis)


def _list_all_gpus(
    host: Host, option: str, parse: Callable[[str], tuple[tuple[int, Row], ...]]
) -> dict[int, tuple[Row, ...]] | None:
    """Return a listing's rows by GPU index, or None if the query for all GPUs fails."""
    try:
        rows = _query_listing(host, ("mig", option), parse)
    except StepFailed:
        return None
    by_gpu: dict[int, tuple[Row, ...]] = {}
    for index, row in rows:
        by_gpu[index] = (*by_gpu.get(index, ()), row)
    return by_gpu


def _list_one_gpu(
    host: Host, gpu: int, option: str, parse: Callable[[str], tuple[tuple[int, Row], ...]]
) -> tuple[Row, ...]:
    """Return one GPU's rows. Raise StepFailed if nvidia-smi lists another GPU."""
    rows = _query_listing(host, ("mig", option, "-i", str(gpu)), parse)
    indexes = {index for index, _row in rows}
    if indexes - {gpu}:
        listed = ", ".join(str(index) for index in sorted(indexes))
        raise StepFailed(f"nvidia-smi mig -i {gpu} lists GPU {listed}. Retry when no GPU is being added or removed.")
    return tuple(row for _index, row in rows)


def _query_listing(
    host: Host, arguments: tuple[str, ...], parse: Callable[[str], tuple[tuple[int, Row], ...]]
) -> tuple[tuple[int, Row], ...]:
    """Return (GPU index, row) pairs, or nothing if nvidia-smi reports that there is nothing to list."""
    answer = run_smi(host, *arguments)
    return () if _is_empty_listing(host, answer, arguments) else parse(answer.out)


def _is_empty_listing(host: Host, answer: Answer, arguments: tuple[str, ...]) -> bool:
    """Return whether nvidia-smi reports nothing to list. Raise the error if it failed."""
    output = answer.out.strip()
    is_empty = NO_MIG.fullmatch(output) or NONE_FOUND.fullmatch(output)
    if answer.rc in (0, 6) and is_empty and not reports_lost_gpu(answer):
        return True
    error = classify_error(host, answer, arguments)
    if error:
        raise error
    return False


def device_uuids(gpu: int, order: Sequence[ComputeInstance], devices: Sequence[MigDevice]) -> list[str]:
    """Return the UUIDs of a GPU's compute instances. `order` must be sorted by GPU instance id, then by own id.

    No listing has both UUIDs and instance ids, but `nvidia-smi -L` numbers its `devices` in that order. Raise
    StepFailed if the two listings disagree.
    """
    shapes = [parse_profile(ci.profile_name) for ci in order], [parse_profile(one.profile) for one in devices]
    expected, listed = ([one._replace(attribute="") for one in profiles if one] for profiles in shapes)
    if len(order) != len(devices) or expected != listed:
        raise StepFailed(
            f"nvidia-smi -L and nvidia-smi mig -lci list different MIG devices on GPU {gpu} ({len(devices)} and "
            f"{len(order)}). Retry when the layout is not being changed."
        )
    return [device.uuid for device in devices]


def parse_lgi(text: str) -> tuple[tuple[int, GpuInstance], ...]:
    """Parse `mig -lgi` into (GPU index, GPU instance) pairs."""
    return tuple(
        (int(gpu), GpuInstance(int(number), name, int(profile), int(start), int(size)))
        for gpu, name, profile, number, start, size in table_rows(text, "GPU instances:", (GPU_INSTANCE,))
    )


def parse_lci(text: str) -> tuple[tuple[int, ComputeInstance], ...]:
    """Parse `mig -lci` into (GPU index, compute instance) pairs."""
    return tuple(
        (int(gpu), ComputeInstance(int(gi), int(number), name, int(profile), int(start), int(size)))
        for gpu, gi, name, profile, number, start, size in table_rows(text, "Compute instances:", (COMPUTE_INSTANCE,))
    )


def parse_lgip(text: str) -> tuple[tuple[int, OfferedProfile], ...]:
    """Parse `mig -lgip` into (GPU index, profile) pairs."""
    rows = table_rows(text, "GPU instance profiles:", (OFFERED, OFFERED_SECOND_LINE))
    parsed = []
    for gpu, name, number, free, total, memory in rows:
        profile = parse_profile(name)
        if profile is None:
            raise StepFailed(f"nvidia-smi mig -lgip lists the unrecognized profile name {name!r}.")
        parsed.append((int(gpu), OfferedProfile(int(number), profile, name, int(free), int(total), float(memory))))
    return tuple(parsed)


def parse_lgipp(text: str) -> tuple[tuple[int, Placements], ...]:
    """Parse `mig -lgipp` into (GPU index, placements) pairs."""
    parsed = []
    for line in text.splitlines():
        row = PLACEMENTS.fullmatch(line.strip())
        if row:
            starts = tuple(int(start) for start in row.group(3).split(","))
            parsed.append((int(row.group(1)), Placements(int(row.group(2)), starts, int(row.group(4)))))
        elif line.strip():
            raise StepFailed(
                f"Unexpected line in the output of nvidia-smi mig -lgipp: {quoted(line)}. Expected a profile's "
                "placements."
            )
    if not parsed:
        raise StepFailed("nvidia-smi mig -lgipp printed nothing. Expected the placements of each profile.")
    return tuple(parsed)


def table_rows(text: str, title: str, row_patterns: tuple[re.Pattern[str], ...]) -> list[tuple[str, ...]]:
    """Parse a table: a border, the title, headings, a rule, and at least one row, each followed by a border.

    `row_patterns` match the lines of one row. Return the groups of each row's first line.
    """
    subject = title.rstrip(":")
    lines = text.rstrip().splitlines()
    if not lines:
        raise StepFailed(f"nvidia-smi mig printed nothing. Expected a table of {subject}.")
    rule = next((at for at, line in enumerate(lines) if RULE.fullmatch(line)), 0)
    if rule < 3 or not BORDER.fullmatch(lines[0]) or lines[1].strip("| ") != title:
        raise StepFailed(f"nvidia-smi mig printed {quoted(text)}. Expected a table of {subject}.")
    for line in lines[2:rule]:
        if not HEADING.fullmatch(line):
            raise StepFailed(f"nvidia-smi mig printed the unexpected line {quoted(line)} above the table of {subject}.")
    patterns = (*row_patterns, BORDER)
    matches = []
    for line, pattern in zip(lines[rule + 1 :], cycle(patterns)):
        match = pattern.fullmatch(line)
        if not match:
            raise StepFailed(f"nvidia-smi mig printed the unexpected line {quoted(line)} in the table of {subject}.")
        matches.append(match)
    if not matches or len(matches) % len(patterns):
        raise StepFailed(f"nvidia-smi mig printed an incomplete table of {subject}, ending with {quoted(lines[-1])}.")
    return [match.groups() for match in matches[:: len(patterns)]]
