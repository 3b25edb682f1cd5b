# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Set kernel arguments on ostree, where rpm-ostree creates a new deployment for each change, and in bootc images."""

from __future__ import annotations

import json

from ...engine.file_steps import HEADER
from ...engine.step import Effect, fail, remove, run
from ...formats.cmdline import (
    edit_cmdline,
    flatten_groups,
    missing_groups,
    same_name_arguments,
    words,
)
from ...formats.cmdline_effect import conflicting_groups
from ..bootc import kargs_path
from .loader import Boot, Change, LoaderPlan, edit_shared_file

KARGS = "rpm-ostree kargs"


def parse_kargs(output: str) -> str:
    """Return the next deployment's arguments: the last line, since older versions print a message before it."""
    lines = [line.strip() for line in output.splitlines() if line.strip()]
    return lines[-1] if lines else ""


def plan_change(boot: Boot, change: Change) -> LoaderPlan:
    """Plan the arguments of a host's next deployment, or those of a bootc image."""
    return _plan_image(boot, change) if boot.loader.tool == "bootc" else _plan_deployment(boot, change)


def image_has(boot: Boot, wanted: tuple[str, ...]) -> bool:
    """Return whether the bootc image has exactly these arguments from the unit."""
    file = boot.files.get(kargs_path(boot.unit))
    return file.text == _render_kargs(wanted) if file else not wanted


def _render_kargs(arguments: tuple[str, ...]) -> str:
    return f"{HEADER}kargs = {json.dumps(arguments, ensure_ascii=False)}\n"


def _plan_image(boot: Boot, change: Change) -> LoaderPlan:
    path = kargs_path(change.unit)
    wanted = flatten_groups(change.wanted)
    if image_has(boot, wanted):
        return LoaderPlan(())
    if not wanted:
        return LoaderPlan((remove(path, f"Remove {path}"),))
    return LoaderPlan(edit_shared_file(path, boot.files.get(path), _render_kargs(wanted)))


def _plan_deployment(boot: Boot, change: Change) -> LoaderPlan:
    """Plan one call with --delete and --append, which rpm-ostree applies in that order.

    It applies --append-if-missing and --delete-if-present afterwards, which would separate a page count from its size.
    """
    answer = boot.answers[KARGS]
    if answer.rc != 0:
        reason = " ".join(answer.err.split())[:200] or "no error output"
        message = f"{change.unit}: {KARGS} exited with {answer.rc} ({reason}). Check rpm-ostree status, then run again."
        return LoaderPlan((fail("Read the kernel arguments with rpm-ostree", message),))
    line = parse_kargs(answer.out)
    absent = missing_groups(line, change.stale)
    obsolete = flatten_groups(group for group in change.stale if group not in absent)
    foreign = tuple(group for group in change.wanted if not missing_groups(line, (group,)))
    notes = tuple(
        f"{change.unit}: The kernel command line also has {' '.join(group)}, which bcd does not manage. Only one "
        f"value takes effect, so remove that one with rpm-ostree kargs --delete={group[-1]}."
        for group in conflicting_groups([line], change.wanted, change.stale)
    )
    others = edit_cmdline(line, change.stale, ())
    missing = flatten_groups(missing_groups(others, change.wanted))
    after = edit_cmdline(others, (), change.wanted)
    is_appended = words(after) == (*words(others), *missing)
    # --delete removes the first match, which may be an unmanaged argument, and nothing inserts ahead of one. Those are
    # deleted and appended again too.
    moved = same_name_arguments(others, {*(set(obsolete) & set(words(others))), *(() if is_appended else missing)})
    appended = (*moved, *missing) if is_appended else same_name_arguments(after, (*moved, *missing))
    options = (
        *(f"--delete={word}" for word in (*moved, *obsolete)),
        *(f"--append={word}" for word in appended),
    )
    step = run(
        ("rpm-ostree", "kargs", *options),
        f"Set the kernel arguments of the next deployment: {' '.join(options)}",
        effects=(Effect("answers", KARGS, after + "\n"),),
    )
    return LoaderPlan((step,) if options else (), foreign, change.created, notes, (line,), (line,))
