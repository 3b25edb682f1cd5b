# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Let two writers name one GPU in different ways, such as by its index and by its UUID."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from ...engine.host import Host
from ...errors import BcdError, NotKnownYet
from ...nvidia.gpu import check_select, matches
from ...nvidia.gpu_index import physical_gpus
from ...nvidia.vfio import read_record
from ...units.sharing import GPUS, single_gpu_kind

Settings = Mapping[str, Any]


def with_known_selectors(given: Settings, accepted: Settings, host: Host) -> Settings:
    """Return the settings, whose entries select each single GPU as the accepted ones do, so that they merge."""
    with suppress(BcdError, NotKnownYet):  # the pass reports an invalid selector, or GPUs that it cannot read
        known = [entry["select"] for entry in accepted.get(GPUS, ()) if single_gpu_kind(entry)]
        kinds = {single_gpu_kind(entry) for settings in (given, accepted) for entry in settings.get(GPUS, ())}
        if not (known and given.get(GPUS)) or len(kinds - {""}) < 2:
            return given
        gpus = physical_gpus(host, read_record(host))

        def selected(select: Settings) -> list[str]:
            return [gpu.pci for gpu in gpus if matches(check_select(select, "select"), gpu)]

        def respelled(entry: Settings) -> Settings:
            own = selected(entry["select"]) if single_gpu_kind(entry) else []
            return next(({**entry, "select": select} for select in known if own and selected(select) == own), entry)

        return {**given, GPUS: list(map(respelled, given[GPUS]))}
    return given
