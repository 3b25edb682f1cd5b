# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The form of a preview's and a summary's lines: a label, the hosts, and a text that they share."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from ....module_utils.formats.text import join_first
from ..model.names import MAX_HOSTS, first_names

Line = tuple[str, str]  # the label, which may be empty, and the text

IN_SUMMARY = "The summary has the reason."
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


class HostPreview(NamedTuple):
    """What a run says of one host before it begins."""

    lines: Sequence[Line] = ()  # if it gets a turn; those without a text are left out
    warning: str = ""
    kept: str = ""  # names the units that a rollout leaves on it
    notes: Mapping[str, str] = {}  # for the summary, by label


def describe_groups(label: str, texts: Mapping[str, str]) -> list[str]:
    """Return a line for each distinct text, with the hosts that have it."""
    hosts_by_text: dict[str, list[str]] = {}
    for host, text in texts.items():
        hosts_by_text.setdefault(text, []).append(host)
    if label:
        return [f"{label} ({len(hosts)}): {first_names(hosts)}: {text}" for text, hosts in hosts_by_text.items()]
    return [f"{join_first(hosts, MAX_HOSTS)}: {text}" for text, hosts in hosts_by_text.items()]
