# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Set kernel arguments with grubby on the RHEL family, in existing entries and in the sources of future ones.

The sources are /etc/kernel/cmdline, if it exists, for kernel-install, and GRUB_CMDLINE_LINUX in /etc/default/grub
for grub2-mkconfig. bcd edits both itself: old versions of grubby do not, and that of RHEL 9 overwrites
GRUB_CMDLINE_LINUX_DEFAULT when it does.
"""

from __future__ import annotations

import re

from ...engine.step import Effect, Step, fail, run, write
from ...formats.cmdline import edit_cmdline, flatten_groups, missing_groups, same_name_arguments
from ...formats.cmdline_effect import conflicting_groups
from . import grub
from .loader import Boot, Change, LoaderPlan, edit_shared_file
from .systemd_boot import KERNEL_CMDLINE, parse_cmdline_file, with_arguments

INFO = "grubby --info=ALL"
HELP = "grubby --help"
KEEP_DEFAULTS = "--no-etc-grub-update"
ARGS = re.compile(r'^args="(.*)"$', re.MULTILINE)
# grubby puts an argument into a sed pattern, and some versions take all of it up to the last = for its name.
AMBIGUOUS = re.compile(r"=.*[=+']")


def command_lines(info: str) -> tuple[str, ...]:
    """Return the arguments of every entry, in index order."""
    return tuple(ARGS.findall(info))


def plan_change(boot: Boot, change: Change) -> LoaderPlan:
    """Plan the changes to the source files, then to every entry that differs."""
    answer = boot.answers[INFO]
    lines = command_lines(answer.out)
    if answer.rc != 0 or not lines:
        message = (
            f"{change.unit}: {INFO} exited with {answer.rc} and listed no boot entry "
            f"({' '.join(answer.err.split())[:200] or 'no error output'}). Repair the entries in "
            "/boot/loader/entries, then run again."
        )
        return LoaderPlan((fail("Read the boot entries with grubby", message),))
    steps = _source_steps(boot, change) + _entry_steps(answer.out, lines, change, _last_options(boot.answers[HELP].out))
    notes = _conflict_notes(lines, change)
    default = boot.files.get(grub.DEFAULTS_FILE)
    if default and not default.regular and change.wanted:
        note = (
            f"{change.unit}: {grub.DEFAULTS_FILE} is not a regular file and is not edited. Make sure that its "
            f"GRUB_CMDLINE_LINUX has {' '.join(flatten_groups(change.wanted))}, or a "
            "later kernel may boot without them."
        )
        notes += (note,)
    kernel = boot.files.get(KERNEL_CMDLINE)
    sources = (grub.value(default.text) if default else "", parse_cmdline_file(kernel.text) if kernel else "")
    return LoaderPlan(steps, change.foreign(lines), change.created, notes, lines, (*lines, *sources))


def _source_steps(boot: Boot, change: Change) -> tuple[Step, ...]:
    """Edit the sources of future entries, /etc/kernel/cmdline last.

    If that file is older than /etc/default/grub, the next kernel's installation regenerates it and loses the arguments
    that only it has.
    """
    steps: tuple[Step, ...] = ()
    kernel = boot.files.get(KERNEL_CMDLINE)
    default = boot.files.get(grub.DEFAULTS_FILE)
    if default and default.regular:
        steps = edit_shared_file(
            grub.DEFAULTS_FILE, default, grub.with_arguments(default.text, change.stale, change.wanted)
        )
    if not kernel:
        return steps
    update = edit_shared_file(KERNEL_CMDLINE, kernel, with_arguments(kernel.text, change.stale, change.wanted))
    if steps and not update:
        update = (write(KERNEL_CMDLINE, kernel.text, f"Write {KERNEL_CMDLINE}", mode=kernel.mode),)
    return steps + update


def _last_options(usage: str) -> tuple[str, ...]:
    """Return KEEP_DEFAULTS unless grubby predates it (RHEL 8.2). It must come last: it consumes the next option."""
    return () if "--update-kernel" in usage and KEEP_DEFAULTS not in usage else (KEEP_DEFAULTS,)


def _entry_steps(info: str, lines: tuple[str, ...], change: Change, last: tuple[str, ...]) -> tuple[Step, ...]:
    differs = any(
        missing_groups(line, change.wanted) or len(missing_groups(line, change.stale)) != len(change.stale)
        for line in lines
    )
    if not differs:
        return ()
    predicted = ARGS.sub(lambda match: f'args="{edit_cmdline(match.group(1), change.stale, change.wanted)}"', info)
    calls = [_entry_options(line, change) for line in lines]
    alike = len(set(calls)) == 1
    targets = ("ALL",) if alike else tuple(str(number) for number in range(len(lines)))
    effects = (Effect("answers", INFO, predicted),)
    return tuple(
        run(
            ("grubby", f"--update-kernel={target}", *call, *last),
            f"Set the boot arguments of {'every entry' if alike else f'entry {target}'} with grubby {' '.join(call)}",
            effects=effects,
        )
        for target, call in zip(targets, calls)
        if call
    )


def _entry_options(line: str, change: Change) -> tuple[str, ...]:
    """Return grubby's options for one entry, or none if it is already correct.

    --args first removes every argument of the same name. Unmanaged arguments of that name are therefore passed
    again, so that console=tty0 console=ttyS0 or another page size survives. --remove-args matches whole words, or
    every argument of a name.
    """
    missing = flatten_groups(missing_groups(line, change.wanted))
    obsolete = flatten_groups(group for group in change.stale if not missing_groups(line, (group,)))
    added = same_name_arguments(edit_cmdline(line, change.stale, change.wanted), (*missing, *obsolete))
    by_name = dict.fromkeys(word.partition("=")[0] for word in (*obsolete, *added) if AMBIGUOUS.search(word))
    replaced = {word.partition("=")[0] for word in added}
    removed = [*(word for word in obsolete if word.partition("=")[0] not in {*replaced, *by_name}), *by_name]
    options = (f"--remove-args={' '.join(removed)}",) if removed else ()
    return (*options, f"--args={' '.join(added)}") if added else options


def _conflict_notes(lines: tuple[str, ...], change: Change) -> tuple[str, ...]:
    return tuple(
        f"{change.unit}: A boot entry also has {' '.join(group)}, which bcd does not manage. Only one value takes "
        "effect, so remove that one with grubby --remove-args."
        for group in conflicting_groups(lines, change.wanted, change.stale)
    )
