# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The state file of slurm_gres: Slurm's claim, and the goal that any later pass finishes and keeps in step."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import NamedTuple

from ...engine.host import Host
from ...engine.state_format import Fields, StateFile
from ...formats.gpu_selector import INDEX
from ...nvidia.claims import SLURM_GRES
from ...nvidia.gpu import Select

SHAPE = {"path": str, "devices": [str], "gpus": {str: {"layout": [str], "given": [str]}}, "stopped": int}
FLAGS = {"take_over": bool, "leaving": bool}
OPTIONAL = {
    "numbered": (int, None),
    "types": ({str: str}, None),
    "adopted": ({str: str}, None),
    "order": ([str], None),
    "exclude": ([str], None),
    "exclude_devices": ([str], None),
}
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
    exclude: tuple[Select, ...] = ()  # the option
    exclude_devices: tuple[str, ...] = ()  # the option

    @property
    def has_indexes(self) -> bool:
        """Whether an exclusion names a GPU by its index."""
        heads = (name.partition("/")[0] for name in self.exclude_devices)
        return any(select.kind == "index" for select in self.exclude) or any(map(INDEX.fullmatch, heads))


def _is_valid(fields: Fields) -> bool:
    """Type names become words of gres.conf."""
    return all(TYPE_NAME.fullmatch(name) for key in ("types", "adopted") for name in (fields.get(key) or {}).values())


def _decode(fields: Fields) -> Record:
    return Record(
        path=fields["path"],
        take_over=fields["take_over"],
        leaving=fields["leaving"],
        gpus={uuid: Share(tuple(share["layout"]), tuple(share["given"])) for uuid, share in fields["gpus"].items()},
        devices=tuple(fields["devices"]),
        stopped=fields["stopped"],
        numbered=fields.get("numbered") or 0,
        types=fields.get("types") or {},
        adopted=fields.get("adopted") or {},
        order=tuple(fields.get("order") or ()),
        exclude=tuple(map(_decode_select, fields.get("exclude") or ())),
        exclude_devices=tuple(fields.get("exclude_devices") or ()),
    )


def _decode_select(text: str) -> Select:
    kind, _equals, value = text.partition("=")
    return Select(kind, int(value) if kind == "index" and INDEX.fullmatch(value) else value)


def _encode(record: Record) -> Fields:
    fields = {name: value for name, value in record._asdict().items() if value or name not in OPTIONAL}
    if record.exclude:
        fields["exclude"] = [f"{kind}={value}" for kind, value in record.exclude]
    return {**fields, "gpus": {uuid: share._asdict() for uuid, share in record.gpus.items()}}


FILE = StateFile(
    SLURM_GRES,
    shape={**SHAPE, **FLAGS, **OPTIONAL},
    is_valid=_is_valid,
    decode=_decode,
    encode=_encode,
    if_lost="holds can then take Slurm's GPUs until slurm_gres has run again",
)


def read_record(host: Host) -> Record | None:
    """Return the state file, or None. Raises StepFailed if it is damaged."""
    return FILE.read(host)
