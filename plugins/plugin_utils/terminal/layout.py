# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Fit sanitized messages and tables into 120 columns, without splitting a word or a command."""

from __future__ import annotations

import re
from collections.abc import Sequence
from itertools import zip_longest

from .text import display_width, pad

COLUMNS = 120
GAP = "  "  # between the columns of a table
HANGING_INDENT = "    "
# A command runs to the end of its sentence. It stays on one line, so that it can be copied.
PROGRAMS = (
    "ansible-playbook|--limit|apt-get|apt-mark|chmod|chown|dnf|driverctl|journalctl|kubectl|mokutil|scontrol|systemctl"
)
# Messages also talk about these, so they begin a command only after "run".
ALSO_NAMES = "bcd|bootc|dcgmi|dkms|docker|dpkg|kubeadm|modprobe|nvidia-ctk|nvidia-smi|podman|rpm-ostree|swapoff"
START = rf"(?:(?:{PROGRAMS})|(?:(?<=[Rr]un )|(?<=[Rr]un: ))(?:{ALSO_NAMES})) "
# A quoted argument may have a sentence of its own, and an inventory may be a list that ends in a comma.
COMMAND = rf"{START}(?:(?<=[ =])'[^']*'|-i \S+|.)*?(?:[.,](?= )|$)"
WORD = re.compile(rf" *(?:`[^`]*`\S*|{COMMAND}|-e \S+(?: -e \S+)*|\S+)")


def wrap(text: str, width: int = COLUMNS, indent: str = HANGING_INDENT) -> list[str]:
    """Break a line between words. Further lines have its own indentation and `indent`."""
    if display_width(text) <= width:
        return [text]
    margin = text.removesuffix(text.lstrip()) + indent
    lines = [""]
    for word in WORD.findall(text.rstrip()):
        if lines[-1] and display_width(lines[-1] + word) > width:
            lines.append(margin + word.lstrip())
        else:
            lines[-1] += word
    return lines


def find_playbook_commands(text: str) -> list[str]:
    """Return the commands of ansible-playbook in a message, without their punctuation."""
    commands = re.findall(COMMAND, text, re.MULTILINE)
    return [command.rstrip(".,") for command in commands if command.startswith("ansible-playbook")]


def format_table(rows: Sequence[Sequence[str]]) -> list[str]:
    """Align the cells of the rows. In a table that is too wide, the longest cells continue on further lines."""
    widths = _column_widths(rows)
    lines = []
    for row in rows:
        cells = [wrap(cell, width, indent="") for cell, width in zip(row, widths)]
        lines += [GAP.join(map(pad, parts, widths)).rstrip() for parts in zip_longest(*cells, fillvalue="")]
    return lines


def _column_widths(rows: Sequence[Sequence[str]]) -> list[int]:
    """Narrow the widest columns until the table fits, but none below its longest word."""
    columns = list(zip(*rows))
    widths = [max(map(display_width, column)) for column in columns]
    minimums = [max(map(display_width, " ".join(column).split()), default=0) for column in columns]
    while sum(widths) + len(GAP) * (len(widths) - 1) > COLUMNS:
        shrinkable = [number for number, width in enumerate(widths) if width > minimums[number]]
        if not shrinkable:
            break
        widths[max(shrinkable, key=lambda number: widths[number])] -= 1
    return widths
