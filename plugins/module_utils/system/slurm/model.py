# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A Slurm node as scontrol shows it, and the drain reason that marks a drain as bcd's.

The reason is the only record of a drain: `bcd: maintenance (driver 580), health (Xid 79)`. It lists every purpose that
keeps the node drained, so ending one leaves the others. An administrator takes a drain over by changing its reason.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, NamedTuple

from ...errors import StepFailed

MAINTENANCE, HEALTH, LAYOUT, GRES = PURPOSES = ("maintenance", "health", "layout", "gres")
US = "us"
OTHERS = "others"
MAX_COMMENT = 200  # characters

OUT_OF_SERVICE = frozenset(("DRAIN", "DOWN", "FAIL"))
NOT_READY = frozenset(("DOWN", "FAIL", "NOT_RESPONDING", "INVALID_REG", "UNKNOWN", "FUTURE"))
IN_USE = frozenset(("ALLOCATED", "MIXED", "COMPLETING"))

_PURPOSE = rf"({'|'.join(PURPOSES)})(?: \(([^()]*)\))?"
# Newer releases of slurmctld append their own reasons. These two are the result of a reboot.
_OWN_REASON = re.compile(rf"bcd: {_PURPOSE}(?:, {_PURPOSE})*(?: : (?:Not responding|Node unexpectedly rebooted))*")


class SlurmNode(NamedTuple):
    """The host's node in slurmctld."""

    name: str
    state: tuple[str, ...]  # the base state, then the flags: ("MIXED", "DRAIN")
    reason: str = ""
    slurmd_started: int = 0  # the Unix time at which the slurmd that registered last was started
    jobs: tuple[str, ...] = ()  # the IDs of the jobs that run, are suspended or are completing
    gres: str = ""  # "gpu:a100:2(S:0-1),mps:200"
    partitions: tuple[str, ...] = ()

    @property
    def has_gpus(self) -> bool:
        """Whether Slurm schedules GPUs on the node."""
        return re.search(r"(?:^|,)gpu\b", self.gres) is not None

    @property
    def purposes(self) -> dict[str, str]:
        """The purposes for which bcd drained the node, each with its comment."""
        is_own = "DRAIN" in self.state and _OWN_REASON.fullmatch(self.reason)
        return dict(re.findall(_PURPOSE, self.reason)) if is_own else {}

    @property
    def drained_by(self) -> str | None:
        """Who took the node out of service: "us", "others" (an administrator or Slurm itself) or None."""
        if not OUT_OF_SERVICE.intersection(self.state):
            return None
        return US if self.purposes else OTHERS

    @property
    def ready(self) -> bool:
        """Whether the node could run jobs if it were not drained."""
        return not NOT_READY.intersection(self.state)

    @property
    def busy(self) -> bool:
        """Whether any job is on the node. The state also counts the jobs that PrivateData hides."""
        return bool(self.jobs or IN_USE.intersection(self.state))

    def facts(self) -> dict[str, Any]:
        """Return the node's status for the host's facts."""
        return {
            "name": self.name,
            "state": list(self.state),
            "ready": self.ready,
            "reason": self.reason or None,
            "drained_by": self.drained_by,
            "purposes": list(self.purposes),
            "jobs": list(self.jobs),
        }


def clean_comment(text: str) -> str:
    """Return a comment as it appears in a reason: one short line, with brackets for parentheses."""
    printable = "".join(character if character.isprintable() else " " for character in text)
    return " ".join(printable.translate(str.maketrans("()", "[]")).split())[:MAX_COMMENT].rstrip()


def drain_reason(purposes: Mapping[str, str]) -> str:
    """Return the reason for these purposes and their clean comments."""
    parts = (f"{name} ({purposes[name]})" if purposes[name] else name for name in PURPOSES if name in purposes)
    return f"bcd: {', '.join(parts)}"


def parse_node(text: str) -> SlurmNode:
    """Parse `scontrol show node NAME`, with times in seconds. Raises StepFailed if the name or state is missing."""
    name = re.match(r"NodeName=(\S+)", text)
    state = re.search(r"^ +State=(\S+)", text, re.MULTILINE)
    if not (name and state):
        raise StepFailed(f"Cannot parse the output of scontrol show node: {text[:200]!r}. Use Slurm 22.05 or later.")
    started = re.search(r" SlurmdStartTime=(\d+)\s", text)
    # The first line of a reason ends with its author and time, and further lines are indented more than fields are.
    reason = re.search(r"^ +Reason=(.*?)(?: \[[^\[\]]*@\d+\])?$((?:\n {4,}.*)*)", text, re.MULTILINE)
    flags = tuple(state[1].split("+"))
    gres = re.search(r"^ +Gres=(?!\(null\))(\S+)", text, re.MULTILINE)
    partitions = re.search(r"^ +Partitions=(\S+)", text, re.MULTILINE)
    return SlurmNode(
        name[1],
        flags,
        # A node in service may still have the reason of its last drain.
        " ".join(f"{reason[1]} {reason[2]}".split()) if reason and OUT_OF_SERVICE.intersection(flags) else "",
        int(started[1]) if started else 0,
        gres=gres[1] if gres else "",
        partitions=tuple(partitions[1].split(",")) if partitions else (),
    )


def render_node(node: SlurmNode) -> str:
    """Return the text that `parse_node` reads as this node, for check mode."""
    fields = [f"NodeName={node.name}", f"State={'+'.join(node.state)}", f"SlurmdStartTime={node.slurmd_started}"]
    fields.append(f"Gres={node.gres or '(null)'}")
    return "\n   ".join([*fields, *([f"Reason={node.reason}"] if node.reason else [])]) + "\n"
