# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""/etc/default/grub: the variable GRUB_CMDLINE_LINUX, read and edited where it stands."""

from __future__ import annotations

import re

from .cmdline import Group, edited, lacking

PATH = "/etc/default/grub"
ADDED = "# added by bettercompute.bcd"
# An assignment whose value we can edit where it stands: one string as plain as the shell has them (without commands in
# it, whose quotes are another matter), and nothing of the shell's joined to its end.
VARIABLE = re.compile(
    r"""^GRUB_CMDLINE_LINUX=(?:"((?:[^"\\`$]|\\.|\$\w|\$\{\w+\})*)"|'([^']*)'|([\w.,:=/@%+-]*))"""
    r"(?=[ \t\r]*(?:$|;)|[ \t]+#)",
    re.MULTILINE | re.DOTALL,
)
# Any assignment, by what way ever.
ANY = re.compile(r"^(?:[^#\n]*[\s;&|({])?(GRUB_CMDLINE_LINUX)\+?=", re.MULTILINE)
BEFORE = "$GRUB_CMDLINE_LINUX"
CONTINUES = re.compile(r"\$\{?GRUB_CMDLINE_LINUX\b|^GRUB_CMDLINE_LINUX\+=")
ASSIGNED = re.compile(r"^[ \t]*(?:export[ \t]+)?GRUB_CMDLINE_LINUX=(.*)$", re.MULTILINE)


def _assignments(text: str) -> list[re.Match[str]]:
    """Return the editable assignments that make up the variable's final value, last first."""
    editable = {found.start(): found for found in VARIABLE.finditer(text)}
    chain = []
    for assignment in reversed(list(ANY.finditer(text))):
        found = editable.get(assignment.start(1))
        if found:
            chain.append(found)
        source = found.group(1) or "" if found else text[assignment.start(1) :].partition("\n")[0]
        if not CONTINUES.search(source):
            break
    return chain


def _value(assignment: re.Match[str]) -> str:
    return next(part for part in assignment.groups() if part is not None)


def _only_sets_other_variables(script: str) -> bool:
    """Return False if the script may set our variable: it assigns it, sources a file, closes a block and so on."""
    statements = re.split(r"[;\n]", re.sub(r"(?:^|(?<=\s))#.*", "", script))
    return not ANY.search(script) and all(re.match(r"\s*(?:$|\w+=|export\s)", each) for each in statements)


def value(text: str) -> str:
    """Return the arguments that the editable assignments give the variable."""
    return " ".join(_value(assignment) for assignment in reversed(_assignments(text)))


def with_arguments(text: str, drop: tuple[Group, ...], add: tuple[Group, ...]) -> str:
    """Return the file without the groups of `drop` and with those of `add`.

    New arguments go into the last assignment if that is certain to take effect. Otherwise a line at the end of the file
    appends them; that line is removed with its last argument.
    """
    for group in drop:
        holder = next((found for found in _assignments(text) if not lacking(_value(found), (group,))), None)
        if holder:
            text = _assign(text, holder, edited(_value(holder), (group,), ()))
    missing = lacking(value(text), add)
    if not missing:
        return text
    last = next(iter(_assignments(text)), None)
    if last and _only_sets_other_variables(text[last.end() :]):
        return _assign(text, last, edited(_value(last), (), missing))
    line = edited("" if _only_sets_other_variables(text) else BEFORE, (), missing)
    gap = "" if not text or text.endswith("\n") else "\n"
    return f'{text}{gap}GRUB_CMDLINE_LINUX="{line}" {ADDED}\n'


def _assign(text: str, assignment: re.Match[str], arguments: str) -> str:
    before, after = text[: assignment.start()], text[assignment.end() :]
    marker = f" {ADDED}\n"
    if arguments in ("", BEFORE) and after.startswith(marker):
        return before + after[len(marker) :]
    quote = "'" if assignment.group(2) is not None else '"'
    return f"{before}GRUB_CMDLINE_LINUX={quote}{arguments}{quote}{after}"


def replaces(text: str) -> bool:
    """Whether the file gives the variable a value that does not go on from the one before."""
    return any(not CONTINUES.search(said) for said in ASSIGNED.findall(text))
