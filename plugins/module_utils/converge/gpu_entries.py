# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Compare the entries of `gpus` from several writers, whose selectors may name the same GPUs in different ways."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any, NamedTuple

from ..engine.host import Host
from ..errors import BcdError, NotKnownYet
from ..nvidia import pci
from ..nvidia.gpu import check_select, matches
from ..nvidia.gpu_index import physical_gpus
from ..nvidia.vfio import read_record
from ..units.sharing import GPUS, single_gpu_kind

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


class Overruling(NamedTuple):
    """Other writers' entries that overrule a host-wide value on every GPU, and advice on those that leave it some."""

    entries: Sequence[Settings] = ()
    advice: str = ""


def find_overruling(given: Settings, others: Settings, host: Host) -> Overruling:
    """Return the parts of the others' entries that have another value for one of the given host-wide settings."""
    own = [entry.get("select") for entry in given.get(GPUS, ())]
    entries: list[Settings] = []
    advice = []
    for key in sorted(given.keys() - {GPUS}):
        differing = [
            it for it in others.get(GPUS, ()) if it.get(key, given[key]) != given[key] and it["select"] not in own
        ]
        with suppress(BcdError, NotKnownYet):
            selects = [check_select(entry["select"], "select") for entry in differing]
            are_too_few = all(map(single_gpu_kind, differing)) and len(selects) < len(pci.gpus(host))
            gpus = () if are_too_few or not selects else physical_gpus(host, read_record(host))
            if gpus and all(any(matches(select, gpu) for select in selects) for gpu in gpus):
                entries += [{"select": entry["select"], key: entry[key]} for entry in differing]
            elif selects:
                advice.append(f"{key} does not apply to {', '.join(map(str, selects))}, which has another value.")
    return Overruling(entries, " ".join((*advice, "To replace all settings, use exclusive: true.")) if advice else "")
