# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The state file of a GPU reset: the settings to restore. It exists from before the reset until they are restored."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from ..engine.host import Host
from ..engine.state_format import STATE, Fields, StateFile
from ..units.mig_layout.state import Instance

RECORD = f"{STATE}/gpu-reset.json"
IF_REMOVED = "settings that no unit manages are then not restored after the interrupted reset"
NOT_RESET = ""  # the layout of a GPU that keeps its MIG instances


class Saved(NamedTuple):
    """A GPU's settings before its reset. None stands for one that the GPU lacks or could not report."""

    layout: str | None = None
    watts: int | None = None
    compute_mode: str | None = None
    instances: tuple[Instance, ...] = ()  # the layout's, with their places


class Record(NamedTuple):
    """The saved settings by UUID, and the units' applied settings at that time, which show any later change."""

    boot_id: str = ""
    gpus: Mapping[str, Saved] = {}
    applied: Mapping[str, Any] = {}


INSTANCE_SHAPE = {"name": str, "start": int, "compute_instances": [str]}
SAVED_SHAPE = {
    "layout": (str, None),
    "watts": (int, None),
    "compute_mode": (str, None),
    "instances": ([INSTANCE_SHAPE], None),
}
SHAPE = {"boot_id": str, "gpus": {str: SAVED_SHAPE}, "applied": {str: dict}}


def _decode(fields: Fields) -> Record:
    gpus = {uuid: _parse_saved(saved) for uuid, saved in fields["gpus"].items()}
    return Record(fields["boot_id"], gpus, fields["applied"])


def _parse_saved(fields: Mapping[str, Any]) -> Saved:
    listed = fields.get("instances") or ()
    instances = tuple(Instance(entry["name"], entry["start"], tuple(entry["compute_instances"])) for entry in listed)
    return Saved(fields.get("layout"), fields.get("watts"), fields.get("compute_mode"), instances)


def _encode(record: Record) -> Fields:
    gpus = {
        uuid: {**saved._asdict(), "instances": [instance._asdict() for instance in saved.instances]}
        for uuid, saved in record.gpus.items()
    }
    return {**record._asdict(), "gpus": gpus}


FILE = StateFile(RECORD, shape=SHAPE, decode=_decode, encode=_encode, if_lost=IF_REMOVED)


def read_record(host: Host) -> Record:
    """Return the unfinished resets of this boot. A reboot ends the settings that they would restore."""
    record = FILE.read(host) or Record()
    return record if record.boot_id == host.boot_id() else Record()
