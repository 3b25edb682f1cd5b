# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""GPU generations by PCI device id or product name, and the drivers that support each.

The table holds id ranges, so it also covers products that are released later in a known generation.

A generation's first branch is the one required by the first CUDA toolkit that supports it: 8.0 R367, 9.0 R384, 10.0
R410, 11.0 R450, 11.8 R520, 12.8 R570. The sources are NVIDIA Data Center Drivers, "CUDA Toolkit, Driver, and
Architecture Matrix", which also gives the last branch, and the CUDA Toolkit Release Notes.
"""

from __future__ import annotations

import re
from typing import NamedTuple

from .driver import OPEN, PROPRIETARY

# Patterns for whole words of product names. A word is a run of letters and digits.
GENERATIONS: tuple[tuple[str, re.Pattern[str]], ...] = (
    ("blackwell", re.compile(r"Blackwell|G?B(?:100|200|300)|GB10|Thor|50[5-9]0")),
    ("hopper", re.compile(r"Hopper|GH200|H(?:20|100|200|800)")),
    ("ada", re.compile(r"Ada|L(?:2|4|20|40|40S|40G)|40[5-9]0")),
    (
        "ampere",
        re.compile(r"A(?:2|10|10G|10M|16|30|30X|40|100|100X|800|[1-6]0{3}|[45]500)|30[5-9]0|170HX|Orin|PG50[69]"),
    ),
    ("turing", re.compile(r"T(?:4|4G|4[0-9]{2}|[56]00|1000|1200|2000)|16[3-6]0|20[6-8]0")),
    ("volta", re.compile(r"G?V100|V100S|Xavier")),
    ("pascal", re.compile(r"P(?:4|6|40|100|400|500|520|600|620|[1-6]0{3}|[35]200|2200)|GP100|Xp|10[1-8]0")),
    ("maxwell", re.compile(r"M(?:4|6|10|40|60|[2-6]000)|9[5-8]0")),
)
WITH_FABRIC = ("hopper", "blackwell")  # these report their state in the NVLink fabric
BY_PHRASE = (("TITAN RTX", "turing"), ("TITAN V", "volta"), ("GTX TITAN X", "maxwell"), ("TITAN X", "pascal"))


def is_vfio_driver(name: str) -> bool:
    """Return whether a driver is vfio-pci or a variant, such as nvgrace_gpu_vfio_pci."""
    return name.replace("_", "-").endswith("vfio-pci")


class PciGpu(NamedTuple):
    """A GPU on the bus: its address ("0000:17:00.0"), device id (0x2330) and bound driver ("" if none)."""

    address: str
    device: int
    driver: str = ""
    has_outputs: bool = False  # it is a VGA controller, which most data-center GPUs are not

    @property
    def is_on_vfio(self) -> bool:
        """Whether the GPU is bound for a virtual machine."""
        return is_vfio_driver(self.driver)


class Generation(NamedTuple):
    """A GPU generation: the driver flavours that support it, and its first and last branch (0 for no limit)."""

    name: str
    flavours: tuple[str, ...] = (OPEN, PROPRIETARY)
    first: int = 0
    last: int = 0


# The open modules need the GPU System Processor (GSP), which was introduced with Turing.
KEPLER = Generation("Kepler or older", (PROPRIETARY,), last=470)
MAXWELL = Generation("Maxwell", (PROPRIETARY,), last=580)
PASCAL = Generation("Pascal", (PROPRIETARY,), first=367, last=580)
VOLTA = Generation("Volta", (PROPRIETARY,), first=384, last=580)
TURING = Generation("Turing", first=410)
AMPERE = Generation("Ampere", first=450)
ADA = Generation("Ada", first=520)
HOPPER = Generation("Hopper", first=520)
GRACE_HOPPER = Generation("Grace Hopper", (OPEN,), first=520)
BLACKWELL = Generation("Blackwell", (OPEN,), first=570)
UNKNOWN = Generation("unknown")

# The first and last device id of each range, with the chips in it.
RANGES = (
    (0x0000, 0x133F, KEPLER),  # GF, GK and before
    (0x1340, 0x143F, MAXWELL),  # GM108, GM107, GM204, GM206
    (0x15F0, 0x15FF, PASCAL),  # GP100
    (0x1600, 0x16FF, MAXWELL),  # GM204 of notebooks
    (0x1720, 0x172F, PASCAL),  # GP100
    (0x1740, 0x17FF, MAXWELL),  # GM108, GM107, GM200
    (0x1B00, 0x1D7F, PASCAL),  # GP102, GP104, GP106, GP107, GP108
    (0x1D80, 0x1DFF, VOLTA),  # GV100
    (0x1E00, 0x1FFF, TURING),  # TU102, TU104, TU106, TU117
    (0x2080, 0x20FF, AMPERE),  # GA100
    (0x2180, 0x21FF, TURING),  # TU116
    (0x2200, 0x22FF, AMPERE),  # GA102
    (0x2300, 0x233F, HOPPER),  # GH100 on boards of its own
    (0x2340, 0x237F, GRACE_HOPPER),  # GH100 beside a Grace CPU
    (0x2400, 0x25FF, AMPERE),  # GA103, GA104, GA106, GA107
    (0x2680, 0x28FF, ADA),  # AD102, AD103, AD104, AD106, AD107
    (0x2900, 0x29FF, BLACKWELL),  # GB100, GB102
    (0x2B00, 0x2FFF, BLACKWELL),  # GB10B, GB202, GB203, GB206, GB207, GB20B, GB205
    (0x3180, 0x31FF, BLACKWELL),  # GB110
)


def generation(device: int) -> Generation:
    """Return the generation of a device id, or UNKNOWN."""
    return next((entry for first, last, entry in RANGES if first <= device <= last), UNKNOWN)


def describe_pci_gpu(gpu: PciGpu) -> str:
    """Describe a GPU for a message: "0000:17:00.0 (Hopper, device 2330)"."""
    return f"{gpu.address} ({generation(gpu.device).name}, device {gpu.device:04x})"


def generation_of_product(name: str) -> str:
    """Return a product's generation, "maxwell" to "blackwell", or "unknown".

    Only whole words match, so "NVIDIA GH200 480GB" is not an H200.
    """
    for phrase, generation_name in BY_PHRASE:
        if re.search(rf"\b{phrase}\b", name):
            return generation_name
    words = re.split(r"[^A-Za-z0-9]+", name)
    # "NVIDIA RTX 6000 Ada Generation", "NVIDIA RTX PRO 6000 Blackwell": an explicit generation name wins.
    for generation_name, _pattern in GENERATIONS:
        if generation_name.capitalize() in words:
            return generation_name
    for generation_name, pattern in GENERATIONS:
        if any(pattern.fullmatch(word) for word in words):
            return generation_name
    return "turing" if re.search(r"\bQuadro RTX [3-8]000\b", name) else "unknown"
