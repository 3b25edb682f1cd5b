# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Check a candidate configuration against containerd's own dump of it, and render a first config.toml."""

from __future__ import annotations

import copy
from collections.abc import Mapping
from typing import Any

from ...errors import Refused
from ...formats import toml
from ...formats.toml import render
from .merge import (
    NEW_CRI,
    OLD_CRI,
    RUNC,
    Table,
    cri_changes,
    cri_of,
    deep_update,
    is_v2,
    runtimes_of,
)
from .model import CONFIG, DROP_IN_DIR, IMPORT_GLOB, Containerd, Parts

CREATED_HEADER = "# Created by bettercompute.bcd, which edits nothing in it but imports: the rest is yours.\n"
Path = tuple[str, ...]


def validate_candidate(
    unit: str, observed: Containerd, dumps: tuple[Table, Table, Table], parts: Parts, fresh: bool, managed: Table
) -> None:
    """Raise Refused if the candidate has no effect or changes other values than the CRI plugin keys in `managed`.

    `dumps` are those of the current files, of those plus the files that bcd's import brings in, and of the
    candidate.
    """
    before, base, after = dumps
    _refuse_ineffective(unit, observed, after, parts)
    allowed = {*leaves(managed), *leaves(cri_changes(cri_of(before) or {}, parts))}
    if fresh:
        allowed.add(("containerd", "runtimes", "runc", "options", "SystemdCgroup"))
    if "cni" in managed:
        allowed |= {("cni", "bin_dir"), ("cni", "bin_dirs")}
    _refuse_side_effects(unit, observed, [*changed_values(before, after, allowed), *added_values(before, base)])


def _refuse_ineffective(unit: str, observed: Containerd, after: Table, parts: Parts) -> None:
    """Raise Refused if the drop-in's settings do not appear in the dump."""
    cri = cri_of(after)
    if cri is None or cri_changes(cri, parts, observed.missing_binaries):
        before = observed.imports[: observed.imports.index(observed.path)] if observed.path in observed.imports else ()
        missing = {*before} - {drop_in.path for drop_in in observed.read}
        if missing:
            raise Refused(
                f"{unit}: {observed.path} would have no effect: {CONFIG} first imports {', '.join(sorted(missing))}, "
                "which does not exist, and this containerd stops importing there. Remove it from imports."
            )
        last = (drop_ins_with_cri(observed) or [CONFIG])[-1]
        raise Refused(
            f"{unit}: {observed.path} would have no effect: {last} is read after it and also has a CRI plugin table. "
            f"Merge that table into {CONFIG}."
        )


def _refuse_side_effects(unit: str, observed: Containerd, names: list[str]) -> None:
    """Raise Refused if the candidate would change these unmanaged values."""
    if names:
        brings = f" with the newly imported {', '.join(observed.newly)}" if observed.newly else ""
        raise Refused(
            f"{unit}: {observed.path}{brings} would change {', '.join(names[:3])} in containerd's configuration. Move "
            f"those settings into {CONFIG}, or move the other file out of {DROP_IN_DIR}."
        )


def changed_values(before: Table, after: Table, allowed: set[Path]) -> list[str]:
    """Return the dotted names of the values that `after` drops or changes, except these keys of the CRI plugin."""
    prefix = ("plugins", NEW_CRI if is_v2(before) else OLD_CRI)
    ignored = {("imports",), ("version",), *((*prefix, *path) for path in allowed)}
    new_values = leaves(after)
    return [
        ".".join(path)
        for path, value in leaves(before).items()
        if new_values.get(path) != value and path not in ignored
    ]


def describe_differences(before: Table, after: Table, prefix: str = "") -> list[str]:
    """Name the keys in which two configurations differ, and a table that only one has as a whole.

    Only Boolean values are shown, because any other may be a registry's password.
    """
    names = []
    for key in sorted({*before, *after} - {"imports", "version"}):
        old = before.get(key)
        new = after.get(key)
        if old == new or not (old or new):
            continue
        if isinstance(old, dict) and isinstance(new, dict):
            names += describe_differences(old, new, "" if key in (OLD_CRI, NEW_CRI) else f"{prefix}{key}.")
        elif isinstance(new, bool):
            names.append(f"{prefix}{key} to {toml.value_text(new)}")
        else:
            names.append(f"{prefix}{key}")
    return names


def added_values(before: Table, base: Table) -> list[str]:
    """Return the dotted names of the values that newly imported files would add.

    Runtimes are exempt: nothing runs in one unless it is requested, and a tool that lost its import should regain
    it.
    """
    cri = ("plugins", NEW_CRI if is_v2(base) else OLD_CRI)
    ignored: set[Path] = {("imports",), ("version",)}
    old_values = leaves(before)
    return [
        ".".join(path)
        for path in leaves(base)
        if path not in old_values and path not in ignored and path[:4] != (*cri, "containerd", "runtimes")
    ]


def leaves(table: Mapping[str, Any], prefix: Path = ()) -> dict[Path, Any]:
    """Flatten a configuration into values by path. Empty tables are dropped."""
    values: dict[Path, Any] = {}
    for key, value in table.items():
        path = (*prefix, key)
        if isinstance(value, dict):
            values.update(leaves(value, path))
        else:
            values[path] = value
    return values


def initial_config(observed: Containerd, base: Table, parts: Parts) -> str:
    """Return a first config.toml: containerd's defaults, bcd's import and, under systemd, its cgroup driver.

    If the Kubernetes part sets the driver, it goes only in the drop-in, so that it is removed with that part.
    """
    modern = is_v2(base)
    table: Table = {"version": 3 if modern else 2, "imports": [IMPORT_GLOB]}
    if observed.systemd and not parts.kube:
        table["plugins"] = {NEW_CRI if modern else OLD_CRI: systemd_runc(cri_of(base) or {})}
    start = observed.text if observed.text.endswith("\n") or not observed.text else observed.text + "\n"
    return (start or CREATED_HEADER) + render(table)


def systemd_runc(cri: Table) -> Table:
    """Return a CRI table with the default runc and the systemd cgroup driver.

    Without that driver, the kubelet's pods do not survive a reboot of a systemd host.
    """
    runc = copy.deepcopy(runtimes_of(cri).get("runc", {}))
    deep_update(runc, {"runtime_type": RUNC, "options": {"SystemdCgroup": True}})
    return {"containerd": {"runtimes": {"runc": runc}}}


def drop_ins_with_cri(observed: Containerd) -> list[str]:
    """Return the paths of the other drop-ins that have a CRI plugin table, in reading order."""
    names = {OLD_CRI, NEW_CRI}
    return [
        drop_in.path
        for drop_in in observed.read
        if names & toml.parse(drop_in.text, drop_in.path).get("plugins", {}).keys()
    ]
