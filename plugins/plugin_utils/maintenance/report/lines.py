# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The form of a preview's and a summary's lines: a label, the hosts, and a text that they share."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from ....module_utils.formats.command_output import INDENT, on_one_line
from ....module_utils.formats.text import join_first
from ...terminal.layout import COLUMNS
from ..model.names import MAX_HOSTS, first_names

Line = tuple[str, str]  # the label, which may be empty, and the text

UP_TO_DATE = "Up to date"
PACKAGES = "Packages"
IN_SERVICE = "Still in service"
EARLY_BUILD = "build NVIDIA's module at a low priority."
LEFT_OUT = "Left out on purpose"
# The labels of the notes from which a next command follows.
NEEDS_REQUEST = "Reboot needed"
KERNEL_WAITS = "Kernel kept back"
NOT_DUE = "Not due"
NOT_READY = "Not ready"
NOT_PATCHED = "Not patched"
NOT_FULLY_PATCHED = "Not fully patched"
LACKS_URGENT = "Urgent patch unfinished"
BROKEN_BOOT = "Broken next boot"
NEEDS_SPEC = "Needs its NodeSpec"
ALL_IS_WELL = (UP_TO_DATE, NOT_DUE)  # how these labels read


class HostPreview(NamedTuple):
    """What a run says of one host before it begins."""

    lines: Sequence[Line] = ()  # if it gets an operation; those without a text are left out
    warning: str = ""
    kept: str = ""  # names the units that a rollout leaves on it
    notes: Mapping[str, str] = {}  # for the summary, by label


class Paragraph(NamedTuple):
    """A head such as "Failed (1): gpu-01", and its text. The lines of a tool's output or of a table are indented."""

    head: str
    text: str = ""

    @property
    def line(self) -> str:
        return f"{self.head}: {on_one_line(self.text)}" if self.text else self.head

    @property
    def block(self) -> list[str]:
        return [self.head, *(INDENT + line for line in self.text.splitlines())]


def for_people(paragraphs: Iterable[Paragraph]) -> list[str]:
    """Return the lines to print. A paragraph that fits on one line stays on one."""
    lines = []
    for paragraph in paragraphs:
        has_output = any(line.startswith(" ") for line in paragraph.text.splitlines())
        lines += paragraph.block if has_output or len(paragraph.line) > COLUMNS else [paragraph.line]
    return lines


def for_programs(paragraphs: Iterable[Paragraph]) -> list[str]:
    """Return one string for each paragraph, or for each row of a table."""
    return [line for it in paragraphs for line in (it.block if it.text.startswith(" ") else [it.line])]


def describe_groups(label: str, texts: Mapping[str, str]) -> list[Paragraph]:
    """Return a paragraph for each distinct text, with the hosts that have it."""
    hosts_by_text: dict[str, list[str]] = {}
    for host, text in texts.items():
        hosts_by_text.setdefault(text, []).append(host)
    if label:
        return [Paragraph(f"{label} ({len(it)}): {first_names(it)}", text) for text, it in hosts_by_text.items()]
    return [Paragraph(join_first(hosts, MAX_HOSTS), text) for text, hosts in hosts_by_text.items()]
