# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The state file of slurm_gres: Slurm's claim, and the goal that any later pass finishes and keeps in step."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, NamedTuple

from ...engine.host import Host
from ...engine.state_format import has_shape, parse, render
from ...nvidia.claims import SLURM_GRES

SHAPE = {"path": str, "devices": [str], "gpus": {str: {"layout": [str], "given": [str]}}, "stopped": int}
FLAGS = {"take_over": bool, "leaving": bool}
OPTIONAL = {"numbered": (int, None), "types": ({str: str}, None), "adopted": ({str: str}, None), "order": ([str], None)}
TYPE_NAME = re.compile(r"(?!no_consume$)[\w.+@/-]*", re.ASCII)  # "" for no type


class Share(NamedTuple):
    """Slurm's part of one GPU. `layout` identifies all of the GPU's devices, and `given` has the atoms for Slurm."""

    layout: tuple[str, ...]
    given: tuple[str, ...]


class Record(NamedTuple):
    """The goal, and how far it has been reached."""

    path: str  # of gres.conf
    take_over: bool = False
    leaving: bool = False  # the goal is `state: absent`
    gpus: Mapping[str, Share] = {}  # by UUID
    devices: tuple[str, ...] = ()  # the claim: the goal's atoms, and the earlier ones until slurmd has lost them
    stopped: int = 0  # the Unix time at which bcd stopped slurmd, until it has registered again
    numbered: int = 0  # the GPUs on the PCI bus that the indexes of the exclusions counted; 0 without indexes
    types: Mapping[str, str] = {}  # the option
    adopted: Mapping[str, str] = {}  # the site's type names, see type_names.py
    order: tuple[str, ...] = ()  # of the types in the site's Gres


def read_record(host: Host) -> Record | None:
    """Return the state file, or None. Raises StepFailed if it is damaged."""
    text = host.read(SLURM_GRES)
    return None if text is None else parse_record(text)


def parse_record(text: str) -> Record:
    """Parse the state file. Raises StepFailed if it is damaged."""
    lost = "holds can then take Slurm's GPUs until slurm_gres has run again"
    data = parse(SLURM_GRES, text, _is_valid, lost)
    gpus = {uuid: Share(tuple(it["layout"]), tuple(it["given"])) for uuid, it in data["gpus"].items()}
    devices, numbered = tuple(data["devices"]), data.get("numbered") or 0
    names = data.get("types") or {}, data.get("adopted") or {}, tuple(data.get("order") or ())
    return Record(data["path"], data["take_over"], data["leaving"], gpus, devices, data["stopped"], numbered, *names)


def _is_valid(data: dict[str, Any]) -> bool:
    """Type names become words of gres.conf."""
    return has_shape(data, {**SHAPE, **FLAGS, **OPTIONAL}) and all(
        TYPE_NAME.fullmatch(name) for key in ("types", "adopted") for name in (data.get(key) or {}).values()
    )


def render_record(record: Record) -> str:
    """Return the text of the state file."""
    fields = {name: value for name, value in record._asdict().items() if value or name not in OPTIONAL}
    return render({**fields, "gpus": {uuid: share._asdict() for uuid, share in record.gpus.items()}})
