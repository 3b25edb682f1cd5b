# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Maintain bcd's single containerd drop-in, which several units share, without losing anyone else's settings.

containerd 1.x takes a plugin's whole table from the last file that has one. Two drop-ins would erase each other's
keys, and one with only bcd's keys would erase the registry mirrors and even the runc runtime. On 1.x the drop-in is
therefore read last and carries the table as it would be without bcd, plus bcd's keys. It is rebuilt from the other
files on each pass, so their changes still take effect. containerd 2.x merges key by key, so bcd's keys suffice.

Before anything is written, `containerd config dump` shows what the candidate files mean.
"""

from __future__ import annotations

from typing import NamedTuple

from ...engine.file_steps import HEADER, REWRITE_REASON
from ...engine.plan import History, PlanBuilder
from ...errors import Refused
from ...formats import toml
from ...formats.toml import render, with_key
from ...formats.version import version_in
from . import cni, restart
from .merge import (
    NEW_CRI,
    OLD_CRI,
    SYSTEMD_CGROUP,
    Table,
    cri_changes,
    cri_of,
    deep_update,
    full_cri_table,
    is_v2,
    nvidia_options_in,
    strings,
    table_at,
)
from .model import CONFIG, IMPORT_GLOB, NVIDIA_CTK_DROP_IN, Containerd, Parts, parts_of
from .validation import describe_differences, drop_ins_with_cri, initial_config, validate_candidate

CONVERT = (
    f"Begin it with version = 2 and write plugin names in full, such as {OLD_CRI} (on containerd 2, use "
    "containerd config migrate)"
)
CRI_PLUGIN_NAMES = frozenset(("cri", OLD_CRI, NEW_CRI))


class Candidate(NamedTuple):
    """Edits, the texts of config.toml and bcd's drop-in after them, and the keys that they change in the dump."""

    edits: list[restart.Edit]
    texts: tuple[str, str]
    changed_keys: tuple[str, ...] = ()


def ensure_drop_in(
    builder: PlanBuilder, unit: str, observed: Containerd, parts: Parts, history: History, start: bool = False
) -> bool:
    """Plan the drop-in with these parts, its import and the restart. Return True if no step is needed.

    With `start`, a stopped containerd is started. Raises Refused like `prepare_change`.
    """
    change = prepare_change(unit, observed, parts, history)
    return restart.plan_edits(builder, unit, observed, change.edits, change.texts, history, start)


def prepare_change(unit: str, observed: Containerd, parts: Parts, history: History) -> Candidate:
    """Return the edits that give containerd these parts. A drop-in that would add nothing for the toolkit is removed.

    Raises Refused if an unmanaged value would change or the drop-in would have no effect.
    """
    before = dump_site_config(unit, observed, history)
    candidate = observed
    fresh = not toml.parse(observed.text, CONFIG)
    if not (fresh or parts.kube or _managed_keys(observed, before, parts)):
        return _described(unit, observed, Candidate(removals(observed), (observed.text, "")), before, history)
    if fresh:
        candidate = observed._replace(text=initial_config(observed, before, parts), imported=True)
    base = dump_config(unit, candidate, "", history)
    config = _config_with_import(candidate)
    text = _render_drop_in(candidate, base, parts)
    change = Candidate(restart.file_edits(unit, observed, text, config, _mode(candidate, is_v2(base))), (config, text))
    if observed.ours is not None and observed.ours.text == text and config == observed.text:
        return change
    after = dump_config(unit, candidate, text, history)
    validate_candidate(unit, candidate, (before, base, after), parts, fresh, _managed_keys(candidate, base, parts))
    return _described(unit, observed, change, after, history)


def _described(unit: str, observed: Containerd, change: Candidate, after: Table, history: History) -> Candidate:
    """Name the keys that change in the first edit. Edits that change none need no restart."""
    if not change.edits:
        return change
    in_effect = observed.ours.text if observed.ours is not None and observed.imported else ""
    try:
        keys = describe_differences(dump_config(unit, observed, in_effect, history, newly=False), after)
    except Refused:  # the drop-in is damaged
        return change
    if not keys:
        return change._replace(edits=[edit._replace(needs_restart=False) for edit in change.edits])
    first, *others = change.edits
    action = f"{first.action.removesuffix(REWRITE_REASON)} (changes {', '.join(keys)})"
    return Candidate([first._replace(action=action), *others], change.texts, tuple(keys))


def removals(observed: Containerd) -> list[restart.Edit]:
    """Return the edits that remove bcd's drop-in and its stale copies."""
    paths = [observed.path] if observed.ours is not None else []
    return [restart.Edit(path, None, f"Remove {path}") for path in (*paths, *observed.stale)]


def dump_site_config(unit: str, observed: Containerd, history: History) -> Table:
    """Return the dump of the files that containerd reads now, without bcd's drop-in."""
    return dump_config(unit, observed, "", history, newly=False)


def dump_config(unit: str, observed: Containerd, drop_in: str, history: History, newly: bool = True) -> Table:
    """Return `containerd config dump` with this text as bcd's drop-in ("" for none) and all other files as they are.

    `newly` includes the files that only bcd's import brings in. Raises Refused if containerd rejects the files.
    """
    if observed.cyclic:  # the configuration without the drop-in cannot be determined
        raise Refused(
            f"{unit}: {observed.cyclic} itself imports {CONFIG} or {observed.path.rpartition('/')[0]}. Remove that "
            f"import, or keep it only in {CONFIG}."
        )
    left_out = {*observed.stale, *(() if drop_in else (observed.path,)), *(() if newly else observed.newly)}
    imports = ["ours.toml" if path == observed.path else path for path in observed.imports if path not in left_out]
    text = with_key(_versioned(observed.text), "imports", imports, CONFIG)
    files = (("main.toml", text), *((("ours.toml", drop_in),) if drop_in else ()))
    answer = history.ask(("containerd", "-c", "{main.toml}", "config", "dump"), files)
    if answer.rc != 0:
        output = " ".join((answer.err or answer.out).split())[-400:]
        raise Refused(f"{unit}: containerd rejects {CONFIG} or a file that it imports ({output}). Correct that file.")
    return toml.parse(answer.out, "The output of containerd config dump,")


def disables_cri(table: Table) -> bool:
    """Whether a file or a dump disables the CRI plugin."""
    return bool(CRI_PLUGIN_NAMES & {*strings(table.get("disabled_plugins"))})


def go_on(builder: PlanBuilder, unit: str, observed: Containerd, history: History) -> bool:
    """Resume an unfinished change (see `restart`), and return whether the caller may plan file changes."""
    return restart.resume_change(builder, unit, observed, history)


def finish_restart(
    builder: PlanBuilder, unit: str, observed: Containerd, history: History, start: bool = False
) -> bool:
    """Plan a restart that an interrupted pass left pending, with the files unchanged. Return True if there is none."""
    text = observed.ours.text if observed.ours is not None else ""
    return restart.plan_edits(builder, unit, observed, [], (observed.text, text), history, start)


def carry_out(
    builder: PlanBuilder,
    unit: str,
    observed: Containerd,
    edits: list[restart.Edit],
    candidate: tuple[str, str],
    history: History,
    start: bool,
) -> bool:
    """Plan the edits and the restart (see `restart`). Return True if neither is needed."""
    return restart.plan_edits(builder, unit, observed, edits, candidate, history, start)


def _mode(observed: Containerd, modern: bool) -> int:
    """Return the drop-in's mode. It is private if it copies registry credentials, or a table from a private file."""
    if modern:
        return 0o644
    registry = table_at(_last_table(observed), "registry") or {}
    has_credentials = any(registry.get(key) for key in ("auths", "configs", "headers"))
    is_hidden = observed.config is not None and not observed.config.mode & 0o004
    if has_credentials or is_hidden or not all(drop_in.open for drop_in in observed.read):
        return 0o600
    return 0o644


def _render_drop_in(observed: Containerd, base: Table, parts: Parts) -> str:
    cri = cri_of(base) or {}
    managed = _managed_keys(observed, base, parts)
    configured = toml.parse(observed.text, CONFIG).get("version", 2)
    version = min(3, configured) if is_v2(base) else 2
    table = managed if is_v2(base) else full_cri_table(_last_table(observed), managed, cri)
    return HEADER + parts.line + render({"version": version, "plugins": {NEW_CRI if version >= 3 else OLD_CRI: table}})


def _managed_keys(observed: Containerd, base: Table, parts: Parts) -> Table:
    """Return the CRI plugin keys that the drop-in must add to the dump `base`."""
    had_systemd = nvidia_options_in(_parse_drop_in(observed)).get(SYSTEMD_CGROUP) is True
    managed = cri_changes(cri_of(base) or {}, parts, observed.missing_binaries, had_systemd)
    if parts.kube:
        deep_update(managed, cni_override(observed, base))
    return managed


def _parse_drop_in(observed: Containerd) -> Table:
    """Return the content of bcd's drop-in, which is empty if it is missing or damaged."""
    try:
        return toml.parse(observed.ours.text, observed.path) if observed.ours is not None else {}
    except Refused:
        return {}


def _last_table(observed: Containerd) -> Table:
    """Return the CRI table that containerd 1.x uses without the drop-in: the whole of the last one that it reads."""
    last: Table = {}
    for path, text in other_files(observed):
        table = toml.parse(text, path).get("plugins", {}).get(OLD_CRI)
        last = table if isinstance(table, dict) else last
    return last


def other_files(observed: Containerd) -> list[tuple[str, str]]:
    """Return the path and text of every file except bcd's drop-in, in reading order."""
    return [(CONFIG, observed.text), *((drop_in.path, drop_in.text) for drop_in in observed.read)]


def _config_with_import(observed: Containerd) -> str:
    """Return config.toml with a version and an import of the drop-in, adding them if they are missing."""
    text = _versioned(observed.text)
    if observed.imported:
        return text
    imports = strings(toml.parse(text, CONFIG).get("imports"))
    return with_key(text, "imports", [*imports, IMPORT_GLOB], CONFIG)


def _versioned(text: str) -> str:
    return text if "version" in toml.parse(text, CONFIG) else with_key(text, "version", 2, CONFIG)


def refuse_version_1(unit: str, main: Table, instead: str = "") -> None:
    """Raise Refused for config version 1, whose plugin names differ and cannot be mixed with later drop-ins.

    A file with no version and no plugin settings is valid in every version.
    """
    version = main.get("version", 1)
    if isinstance(version, int) and version >= 2:
        return
    if "version" in main or {"plugins", "disabled_plugins", "required_plugins"} & main.keys():
        raise Refused(
            f"{unit}: {CONFIG} has config version {version}, which drop-ins cannot extend. {CONVERT}{instead}."
        )


def note_hidden(builder: PlanBuilder, observed: Containerd, modern: bool) -> None:
    """Add a note if nvidia-ctk's drop-in has the last CRI table, which on containerd 1.x replaces the earlier ones."""
    names = [] if modern else drop_ins_with_cri(observed)
    if len(names) > 1 and names[-1].endswith(f"/{NVIDIA_CTK_DROP_IN}"):
        builder.advise(
            f"{names[-1]}, written by nvidia-ctk runtime configure, overrides the CRI plugin settings in "
            f"{', '.join(names[:-1])}. Remove it, and the next pass restores those settings."
        )


def warn_of_unmanaged_drop_in(builder: PlanBuilder, unit: str, observed: Containerd, history: History) -> None:
    """Warn if the drop-in stays on containerd 1.x. Call it when the last unit that rebuilds the file is removed."""
    if observed.ours is not None and version_in(history.ask(("containerd", "--version")).out).startswith("1."):
        builder.warn(
            f"{unit}: {observed.path} stays and is no longer updated. On containerd 1.x it hides every later change "
            f"to the CRI plugin's settings in other files. Make such changes in it, or move its {OLD_CRI} tables to "
            f"{CONFIG} in place of the existing ones and delete it."
        )


def all_parts(observed: Containerd) -> Parts:
    """Return the parts of bcd's drop-in, including those of stale copies."""
    copies = [parts_of(observed.ours), *(parts_of(file) for file in observed.stale.values())]
    return Parts(*map(any, zip(*copies)))


def cni_search_path(observed: Containerd, base: Table) -> cni.SearchPath:
    """Return the directories of CNI plugins that the files name without bcd's drop-in."""
    return cni.search_path(other_files(observed), merges_keys=is_v2(base))


def cni_override(observed: Containerd, base: Table) -> Table:
    """Return the settings that point containerd at /opt/cni/bin, if it needs them."""
    return cni.cni_override(cni_search_path(observed, base), observed.cni, _parse_drop_in(observed))
