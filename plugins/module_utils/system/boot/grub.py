# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Set kernel arguments on GRUB with a generated menu, through an update-grub drop-in or /etc/default/grub.

The result is checked in the generated menu, on every entry from the distribution's own Linux script. That includes
recovery entries, which also use GRUB_CMDLINE_LINUX. GRUB_CMDLINE_LINUX_DEFAULT and later drop-ins follow the unit's
arguments, so a second drop-in repeats those that they would override.
"""

from __future__ import annotations

import re
from collections.abc import Callable

from ...engine.file_steps import HEADER, REWRITE_REASON, file_matches
from ...engine.step import Effect, Step, fail, remove, run, write
from ...formats.cmdline import (
    Group,
    edit_cmdline,
    flatten_groups,
    groups,
    insert_ahead,
    missing_groups,
    repeats_key,
    words,
)
from ...formats.cmdline_effect import conflicting_groups, overridden_groups
from .loader import GRUB_DROP_IN_DIR, Boot, Change, LoaderPlan, drop_in, edit_shared_file, late_drop_in

FOLLOW_UP = "update-grub"
SECTION = re.compile(r"### (BEGIN|END) (\S+) ###")
LINUX_LINE = re.compile(r"(\s*linux(?:16|efi)?\s+\S+[ \t]*)(.*)", re.DOTALL)

DEFAULTS_FILE = "/etc/default/grub"
ADDED_MARKER = "# added by bettercompute.bcd"
# An assignment that can be edited in place: one plain shell string, with nothing appended to it and no command
# substitution, which has its own quoting rules.
EDITABLE_ASSIGNMENT = re.compile(
    r"""^GRUB_CMDLINE_LINUX=(?:"((?:[^"\\`$]|\\.|\$\w|\$\{\w+\})*)"|'([^']*)'|([\w.,:=/@%+-]*))"""
    r"(?=[ \t\r]*(?:$|;)|[ \t]+#)",
    re.MULTILINE | re.DOTALL,
)
ANY_ASSIGNMENT = re.compile(r"^(?:[^#\n]*[ \t;&|({])?(GRUB_CMDLINE_LINUX)\+?=", re.MULTILINE)
PREVIOUS_VALUE = "$GRUB_CMDLINE_LINUX"
EXTENDS_VALUE = re.compile(r"\$\{?GRUB_CMDLINE_LINUX\b|^GRUB_CMDLINE_LINUX\+=")
ASSIGNED_VALUE = re.compile(r"^[ \t]*(?:export[ \t]+)?GRUB_CMDLINE_LINUX=(.*)$", re.MULTILINE)
EITHER_ASSIGNMENT = re.compile(
    r"""^[ \t]*(?:export[ \t]+)?GRUB_CMDLINE_LINUX(_DEFAULT)?\+?=(?:"((?:[^"\\]|\\.)*)"|'([^']*)'|(\S*))""",
    re.MULTILINE | re.DOTALL,
)


def plan_change(boot: Boot, change: Change) -> LoaderPlan:
    """Plan the change to the drop-in or /etc/default/grub, then regenerate the menu if it differs."""
    planner = _plan_drop_ins if boot.loader.tool == "update-grub" else _plan_defaults_file
    return planner(boot, change)._replace(
        notes=_conflict_notes(boot, change, drop_in(change.unit)), lines=command_lines("".join(boot.made.values()))
    )


def _plan_drop_ins(boot: Boot, change: Change) -> LoaderPlan:
    drop_in_path = drop_in(change.unit)
    late_path = late_drop_in(change.unit)
    steps = _drop_in_steps(late_path, boot, _repeated_groups(boot, change), "GRUB_CMDLINE_LINUX_DEFAULT")
    steps += _drop_in_steps(drop_in_path, boot, change.wanted, "GRUB_CMDLINE_LINUX")
    stale = change.stale
    drop_in_file = boot.files.get(drop_in_path)
    if drop_in_file and steps:
        stale += drop_in_groups(drop_in_file.text)
    others = [file.text for path, file in boot.files.items() if path not in (drop_in_path, late_path) and file]
    steps += _regenerate_steps(boot, change, _not_set_by(others, stale), bool(steps))
    return LoaderPlan(steps, created=change.created)


def _plan_defaults_file(boot: Boot, change: Change) -> LoaderPlan:
    observed = boot.files.get(DEFAULTS_FILE)
    text = observed.text if observed else ""
    created = change.created if observed else ""
    present = groups(words(value(text)))
    foreign = tuple(group for group in change.wanted if group in present)
    after = with_arguments(text, change.stale, change.wanted)
    steps: tuple[Step, ...] = ()
    if after != text:
        steps = edit_shared_file(DEFAULTS_FILE, observed, after, created, (FOLLOW_UP,))
    steps += _regenerate_steps(boot, change, _not_set_by([after], change.stale), bool(steps))
    return LoaderPlan(steps, foreign, created, edited=(value(text),))


def _not_set_by(texts: list[str], stale: tuple[Group, ...]) -> tuple[Group, ...]:
    """Return the stale groups that leave the menu, because none of these settings files has them."""
    return tuple(group for group in stale if not any(_sets_group(text, group) for text in texts))


def render(wanted: tuple[Group, ...], variable: str) -> str:
    """Return a drop-in, which appends the arguments to the variable."""
    return f'{HEADER}{variable}="${variable} {" ".join(flatten_groups(wanted))}"\n'


def regenerate_command(boot: Boot) -> tuple[str, ...]:
    """Return the command that generates the menu."""
    if boot.loader.tool == "update-grub":
        return (boot.loader.tool,)
    return (boot.loader.tool, "-o", next(iter(boot.made)))


def _later_arguments(boot: Boot) -> str:
    """Return the arguments that the site's files put after the unit's, as far as plain assignments show them."""
    later: dict[str, str] = {"": "", "_DEFAULT": ""}  # by the suffix of the variable
    for path, file in sorted(boot.files.items()):
        if file is None or path == late_drop_in(boot.unit):
            continue
        for suffix, *spellings in EITHER_ASSIGNMENT.findall(file.text):
            text = "".join(spellings)
            if suffix or path > drop_in(boot.unit):
                later[suffix] = f"{later[suffix]} {text}" if "GRUB_CMDLINE_LINUX" in text else text
    return " ".join(later.values())


def _repeated_groups(boot: Boot, change: Change) -> tuple[Group, ...]:
    """Return the wanted groups that take effect only if the late drop-in repeats them."""
    if boot.loader.tool != "update-grub":
        return ()
    own = " ".join(flatten_groups(change.wanted))
    line = f"{own} {_later_arguments(boot)}"
    still_overridden = overridden_groups(f"{line} {own}", change.wanted)
    return tuple(group for group in overridden_groups(line, change.wanted) if group not in still_overridden)


def command_lines(menu: str) -> tuple[str, ...]:
    """Return the arguments of every menu entry that uses GRUB_CMDLINE_LINUX."""
    lines: list[str] = []

    def collect(line: str) -> str:
        lines.append(line)
        return line

    _map_command_lines(menu, collect)
    return tuple(lines)


def _predict_menu(menu: str, boot: Boot, change: Change, stale: tuple[Group, ...]) -> str:
    """Return the menu with the argument changes that regenerating it will make."""
    overriding = tuple(overridden_groups(_later_arguments(boot), change.wanted).values())
    ending = flatten_groups((*overriding, *_repeated_groups(boot, change)))
    drop = (*stale, *stale, *overriding)  # the late drop-in may have repeated a stale group
    return _map_command_lines(menu, lambda line: " ".join((edit_cmdline(line, drop, change.wanted), *ending)))


def _map_command_lines(menu: str, change: Callable[[str], str]) -> str:
    """Return the menu with `change` applied to the arguments of each `linux` line.

    If the menu has sections from NN_linux* scripts, the others are skipped: they boot other systems or were written
    by hand.
    """
    lines = menu.splitlines(keepends=True)
    sections: list[str] = []
    section = ""
    for line in lines:
        marker = SECTION.match(line)
        if marker:
            section = marker.group(2).rpartition("/")[2] if marker.group(1) == "BEGIN" else ""
        sections.append(section)
    linux = [bool(LINUX_LINE.match(line)) for line in lines]
    generated = [is_linux and bool(re.match(r"\d+_linux", name)) for is_linux, name in zip(linux, sections)]
    chosen = generated if any(generated) else linux
    for index, line in enumerate(lines):
        match = LINUX_LINE.match(line) if chosen[index] else None
        if match:
            body = match.group(2).rstrip("\r\n")
            lines[index] = match.group(1) + change(body) + match.group(2)[len(body) :]
    return "".join(lines)


def _sets_group(text: str, group: Group) -> bool:
    """Whether a GRUB settings file has the group outside comments, in which case the menu keeps it."""
    wanted = r"\s+".join(re.escape(word) for word in group)
    return bool(re.search(rf"^(?![ \t]*#)(?:.*[\s\"'=])?{wanted}(?=[\s\"';]|$)", text, re.MULTILINE))


def drop_in_groups(text: str) -> tuple[Group, ...]:
    """Return the groups that a bcd drop-in adds."""
    arguments = value(text)
    return groups(word for word in words(arguments) if word != "$GRUB_CMDLINE_LINUX")


def _drop_in_steps(drop_in_path: str, boot: Boot, wanted: tuple[Group, ...], variable: str) -> tuple[Step, ...]:
    observed = boot.files.get(drop_in_path)
    if not wanted:
        if observed is None:
            return ()
        return (remove(drop_in_path, f"Remove {drop_in_path}", schedules=(FOLLOW_UP,)),)
    text = render(wanted, variable)
    if file_matches(observed, text):
        return ()
    action = f"Update {drop_in_path}{REWRITE_REASON}" if observed else f"Write {drop_in_path}"
    return (write(drop_in_path, text, action, schedules=(FOLLOW_UP,)),)


def _regenerate_steps(boot: Boot, change: Change, stale: tuple[Group, ...], changed: bool) -> tuple[Step, ...]:
    """Regenerate the menu if its sources changed, a run is pending, or it does not match them."""
    path, menu = next(iter(boot.made.items()))
    lines = command_lines(menu)
    missing = tuple(dict.fromkeys(group for line in lines for group in missing_groups(line, change.wanted)))
    differs = bool(missing) or _has_stale_group(lines, stale) or not menu
    is_due = changed or FOLLOW_UP in change.follow_ups
    if not (is_due or (differs and (change.wanted or stale))):
        return ()
    overriding = _overriding_drop_in(boot, change)
    if missing and overriding and not is_due:
        missing_text = " ".join(flatten_groups(missing))
        message = (
            f"{change.unit}: {path} lacks {missing_text} after {boot.loader.tool}, because {overriding} overrides "
            "GRUB_CMDLINE_LINUX. Include $GRUB_CMDLINE_LINUX in that assignment or remove it, then run again."
        )
        return (fail(f"Add {missing_text} to {path}", message),)
    tool = boot.loader.tool
    argv = regenerate_command(boot)
    expected = menu
    if not overriding:
        expected = _predict_menu(menu, boot, change, stale) or "# generated\n"
    return (
        run(argv, f"Regenerate {path} with {tool}", completes=(FOLLOW_UP,), effects=(Effect("file", path, expected),)),
    )


def _has_stale_group(lines: tuple[str, ...], stale: tuple[Group, ...]) -> bool:
    """An argument that only some entries have, such as nomodeset for recovery, does not come from the variable."""
    return bool(lines) and any(all(group in groups(words(line)) for line in lines) for group in stale)


def _overriding_drop_in(boot: Boot, change: Change) -> str:
    """Return a later drop-in that overwrites the variable and so discards the unit's arguments, or ""."""
    drop_in_path = drop_in(change.unit)
    if boot.loader.tool != "update-grub" or not change.wanted:
        return ""
    later = sorted(path for path in boot.files if path.startswith(GRUB_DROP_IN_DIR + "/") and path > drop_in_path)
    for path in reversed(later):
        file = boot.files[path]
        if file and overwrites_variable(file.text):
            return path
    return ""


def _conflict_notes(boot: Boot, change: Change, drop_in_path: str) -> tuple[str, ...]:
    """Return notes on unmanaged arguments that set the same parameter to another value."""
    lines = [line for menu in boot.made.values() for line in command_lines(menu)]
    drop_in_file = boot.files.get(drop_in_path)
    managed = drop_in_groups(drop_in_file.text) if drop_in_file else ()
    notes = []
    for group in conflicting_groups(lines, change.wanted, change.stale):
        if group in managed:
            continue
        word = " ".join(group)
        paths = [path for path, file in boot.files.items() if path != drop_in_path and file and group[-1] in file.text]
        place = f" (in {', '.join(paths)})" if paths else ""
        notes.append(
            f"{change.unit}: The kernel command line also has {word}{place}, which bcd does not manage. Only one "
            "value takes effect, so remove that one."
        )
    return tuple(notes)


# Reading and editing GRUB_CMDLINE_LINUX in place.


def _assignments(text: str) -> list[re.Match[str]]:
    """Return the editable assignments that make up the variable's final value, last first."""
    editable = {match.start(): match for match in EDITABLE_ASSIGNMENT.finditer(text)}
    chain = []
    for assignment in reversed(list(ANY_ASSIGNMENT.finditer(text))):
        match = editable.get(assignment.start(1))
        if match:
            chain.append(match)
        source = match.group(1) or "" if match else text[assignment.start(1) :].partition("\n")[0]
        if not EXTENDS_VALUE.search(source):
            break
    return chain


def _value(assignment: re.Match[str]) -> str:
    return next(part for part in assignment.groups() if part is not None)


def _only_sets_other_variables(script: str) -> bool:
    """Return False if the script may set the variable: it assigns it, sources a file, closes a block and so on."""
    statements = re.split(r"[;\n]", re.sub(r"(?:^|(?<=\s))#.*", "", script))
    return not ANY_ASSIGNMENT.search(script) and all(re.match(r"\s*(?:$|\w+=|export\s)", each) for each in statements)


def value(text: str) -> str:
    """Return the arguments that the editable assignments give the variable."""
    return " ".join(_value(assignment) for assignment in reversed(_assignments(text)))


def with_arguments(text: str, drop: tuple[Group, ...], add: tuple[Group, ...]) -> str:
    """Return the file without the groups of `drop` and with those of `add`.

    New arguments go into the last assignment if that is certain to take effect. Otherwise a line at the end of the file
    appends them; that line is removed with its last argument.
    """
    for group in drop:
        holder = next((match for match in _assignments(text) if not missing_groups(_value(match), (group,))), None)
        if holder:
            text = _assign(text, holder, edit_cmdline(_value(holder), (group,), ()))
    if repeats_key(add):
        text = _insert_in_order(text, add)
    missing = missing_groups(value(text), add)
    if not missing:
        return text
    last = next(iter(_assignments(text)), None)
    if last and _can_hold(last, missing) and _only_sets_other_variables(text[last.end() :]):
        return _assign(text, last, edit_cmdline(_value(last), (), missing))
    line = edit_cmdline("" if _only_sets_other_variables(text) else PREVIOUS_VALUE, (), missing)
    gap = "" if not text or text.endswith("\n") else "\n"
    return f'{text}{gap}GRUB_CMDLINE_LINUX="{line}" {ADDED_MARKER}\n'


def _insert_in_order(text: str, add: tuple[Group, ...]) -> str:
    """Insert the missing values of a repeated key that have to precede a value which the file already has."""
    for index in reversed(range(len(_assignments(text)))):
        holder = _assignments(text)[index]
        fitting = [group for group in missing_groups(value(text), add) if _can_hold(holder, (group,))]
        arguments = insert_ahead(_value(holder), fitting, add)
        if arguments != _value(holder):
            text = _assign(text, holder, arguments)
    return text


def _can_hold(assignment: re.Match[str], added: tuple[Group, ...]) -> bool:
    """Return False if the assignment is in single quotes and an argument has some."""
    return assignment.group(2) is None or "'" not in "".join(flatten_groups(added))


def _assign(text: str, assignment: re.Match[str], arguments: str) -> str:
    before = text[: assignment.start()]
    after = text[assignment.end() :]
    marker = f" {ADDED_MARKER}\n"
    if arguments in ("", PREVIOUS_VALUE) and after.startswith(marker):
        return before + after[len(marker) :]
    quote = "'" if assignment.group(2) is not None else '"'
    return f"{before}GRUB_CMDLINE_LINUX={quote}{arguments}{quote}{after}"


def overwrites_variable(text: str) -> bool:
    """Whether the file assigns the variable without keeping its previous value."""
    return any(not EXTENDS_VALUE.search(assigned) for assigned in ASSIGNED_VALUE.findall(text))
