# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Formats for swap handling: bcd's record of what it turned off, /proc/swaps, fstab and the kubelet's failSwapOn."""

from __future__ import annotations

import re
from collections.abc import Collection
from typing import Any, NamedTuple

from ....engine.state_format import STATE, Fields, StateFile
from ....formats.text import unescape_octal

RECORD = f"{STATE}/k8s-swap.json"
LOSS_WARNING = "swap then stays off when this machine leaves its cluster"
BOOT = "boot"
HAND = "hand"

SWAPS_HEADER = "Filename\t\t\t\tType\t\tSize\t\tUsed\t\tPriority\n"

FSTAB = "/etc/fstab"
MARK = "# off while this machine is a Kubernetes worker (bettercompute.bcd): "

UDEV_FOLDERS = {"UUID": "by-uuid", "LABEL": "by-label", "PARTUUID": "by-partuuid", "PARTLABEL": "by-partlabel"}


class RecordedArea(NamedTuple):
    """A swap area that was active before bcd turned it off. The field names are keys of the state file.

    `priority` is negative if the kernel chose it. `by` is BOOT if fstab or a swap unit names the area, HAND if no
    boot configuration does, or else the unit that must be started to restore it.
    """

    path: str
    priority: int = -1
    by: str = BOOT


class Record(NamedTuple):
    """The areas, original fstab lines and units that bcd turned off. The field names are keys of the state file."""

    areas: tuple[RecordedArea, ...] = ()
    fstab: tuple[str, ...] = ()
    masked: tuple[str, ...] = ()
    disabled: tuple[str, ...] = ()
    stopped: tuple[str, ...] = ()


class Area(NamedTuple):
    """A line of /proc/swaps. Sizes are in KiB, and priorities that the kernel chose are negative."""

    path: str
    kind: str = "partition"  # or "file"
    size: int = 0
    used: int = 0
    priority: int = -2


def _decode(document: Fields) -> Record:
    return Record(
        tuple(RecordedArea(*(area[key] for key in RecordedArea._fields)) for area in document["areas"]),
        *(tuple(document[key]) for key in Record._fields[1:]),
    )


def _is_record(record: dict[str, Any]) -> bool:
    areas = record.get("areas")
    return (
        isinstance(areas, list)
        and all(isinstance(area, dict) and _is_area(area) for area in areas)
        and all(_is_string_list(record.get(key)) for key in Record._fields[1:])
    )


def _is_area(area: dict[str, Any]) -> bool:
    kinds = {"path": str, "priority": int, "by": str}
    return all(isinstance(area.get(key), kind) for key, kind in kinds.items())


def _is_string_list(given: Any) -> bool:
    return isinstance(given, list) and all(isinstance(word, str) for word in given)


def _encode(record: Record) -> Fields:
    return {**record._asdict(), "areas": [area._asdict() for area in record.areas]}


SWAP_FILE = StateFile(RECORD, is_valid=_is_record, decode=_decode, encode=_encode, if_lost=LOSS_WARNING)


def parse_swaps(text: str) -> tuple[Area, ...]:
    """Parse /proc/swaps: a header, then path, type, size, used and priority on each line."""
    areas = []
    for line in text.splitlines()[1:]:
        fields = line.split()
        if len(fields) == 5 and all(re.fullmatch(r"-?\d+", field) for field in fields[2:]):
            areas.append(Area(unescape_octal(fields[0]), fields[1], *(int(field) for field in fields[2:])))
        elif fields:  # the kubelet counts any line as a swap area
            areas.append(Area(unescape_octal(fields[0])))
    return tuple(areas)


def starts_swap(line: str) -> bool:
    """Return whether an fstab line enables swap at boot: its type is swap, without noauto. See fstab(5)."""
    fields = line.split()
    if len(fields) < 3 or fields[0].startswith("#") or fields[2] != "swap":
        return False
    return len(fields) < 4 or "noauto" not in fields[3].split(",")


def swap_lines(text: str) -> tuple[str, ...]:
    """Return the distinct fstab lines that enable swap, in order."""
    return tuple(dict.fromkeys(line for line in text.split("\n") if starts_swap(line)))


def swap_specs(text: str) -> tuple[str, ...]:
    """Return the first field of each swap line: a path, UUID=... or LABEL=..."""
    return tuple(unescape_octal(line.split()[0]) for line in swap_lines(text))


def swap_devices(text: str) -> tuple[str, ...]:
    """Return the device path of each swap line, using udev's links for UUID=... and LABEL=..."""
    specs = (source.partition("=") for source in swap_specs(text))
    return tuple(
        f"/dev/disk/{UDEV_FOLDERS[kind]}/{value.strip(chr(34))}" if kind in UDEV_FOLDERS else kind
        for kind, _is, value in specs
    )


def comment_out_swap(text: str) -> str:
    """Return fstab with its swap lines commented out."""
    return "\n".join(MARK + line if starts_swap(line) else line for line in text.split("\n"))


def uncomment_swap(text: str, lines: Collection[str]) -> str:
    """Return fstab with `lines` restored byte for byte, where they are still as bcd commented them out."""
    originals = {MARK + line: line for line in lines}
    return "\n".join(originals.get(line, line) for line in text.split("\n"))


def count_commented(text: str) -> int:
    """Count the lines that carry bcd's comment marker."""
    return sum(line.startswith(MARK.rstrip()) for line in text.split("\n"))


def fails_on_swap(config: str) -> bool:
    """Return whether a kubelet with this YAML configuration refuses to run with swap.

    Only a plain top-level `failSwapOn: false` in a single document allows swap. Flow style, anchors and any other
    form count as a refusal.
    """
    lines = config.splitlines()
    if sum(line.startswith(("---", "...")) for line in lines[1:]):
        return True
    mentions = [line for line in lines if "failSwapOn" in line and not line.lstrip().startswith("#")]
    return len(mentions) != 1 or not re.fullmatch(r"failSwapOn:[ ]+(false|False|FALSE)[ ]*([ ]#.*)?", mentions[0])
