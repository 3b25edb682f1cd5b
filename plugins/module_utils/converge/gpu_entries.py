# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Compare the entries of `gpus` from several writers, whose selectors may name the same GPUs in different ways."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from ..engine.asked import Settings
from ..engine.host import Host
from ..engine.writer_kinds import SPEC
from ..errors import BcdError, NotKnownYet
from ..nvidia import pci
from ..nvidia.gpu import Gpu, check_select, matches
from ..nvidia.gpu_index import physical_gpus
from ..nvidia.vfio import read_record
from ..units.sharing import GPUS, gpu_entry_name, single_gpu_kind
from .shares import Shares
from .writers import HOW_TO_REMOVE_SPECS, describe_entry, describe_writer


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


def find_overruling(given: Settings, others: Settings, host: Host) -> list[Settings]:
    """Return the parts of the others' entries that would leave one of the given host-wide settings no GPU."""
    own = [entry.get("select") for entry in given.get(GPUS, ())]
    entries: list[Settings] = []
    for key in sorted(given.keys() - {GPUS}):
        differing = [
            it for it in others.get(GPUS, ()) if it.get(key, given[key]) != given[key] and it["select"] not in own
        ]
        with suppress(BcdError, NotKnownYet):
            are_too_few = all(map(single_gpu_kind, differing)) and len(differing) < len(pci.gpus(host))
            gpus = () if are_too_few or not differing else physical_gpus(host, read_record(host))
            if gpus and all(_entry_for(gpu, {GPUS: differing}) for gpu in gpus):
                entries += [{"select": entry["select"], key: entry[key]} for entry in differing]
    return entries


def describe_outranking(given: Settings, merged: Settings, shares: Shares, host: Host) -> list[str]:
    """Return a warning for each entry of another writer that keeps one of the given settings from a GPU."""
    own = set(map(gpu_entry_name, given.get(GPUS, ())))
    lost: dict[str, set[str]] = {}
    with suppress(BcdError, NotKnownYet):  # the pass reports an invalid selector, or GPUs that it cannot read
        for gpu in physical_gpus(host, read_record(host)):
            entry = _entry_for(gpu, merged)
            actual = {**merged, **entry}
            wanted = {**given, **_entry_for(gpu, given)}
            keys = {key for key in wanted.keys() - {GPUS, "select"} if actual.get(key) != wanted[key]}
            if entry and keys:
                lost.setdefault(gpu_entry_name(entry), set()).update(keys)
    return [_describe(name, sorted(keys), shares, is_shared=name in own) for name, keys in lost.items()]


def _entry_for(gpu: Gpu, settings: Settings) -> Settings:
    """Return the GPU's first entry, which is the only one that it uses, or {}."""
    return next((it for it in settings.get(GPUS, ()) if matches(check_select(it.get("select"), "select"), gpu)), {})


def _describe(entry: str, keys: Sequence[str], shares: Shares, *, is_shared: bool) -> str:
    parts = [name for name in shares.entries if name.startswith(entry)]
    writer = shares.writer_of(next((name for name in parts if name.endswith(tuple(keys)) and is_shared), parts[0]))
    fix = HOW_TO_REMOVE_SPECS if writer == SPEC else "To remove all such entries, set gpus: []."
    return (
        f"{', '.join(keys)} does not apply to {describe_entry(entry).removeprefix(f'{GPUS} ')}, because "
        f"{describe_writer(writer)} has set an entry of gpus for it. {fix}"
    )
