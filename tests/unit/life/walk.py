# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A walk as one line of text, and how to run and shorten it.

    slurm pair a100: set 595; rollout kill@20; power-cut 2

The kind of host and the site's traits come first, then the operations. Every walk ends with a recovery and a boot.
"""

from __future__ import annotations

import traceback
from contextlib import ExitStack, redirect_stderr, redirect_stdout
from io import StringIO
from typing import NamedTuple

from . import allowed
from .life import Life
from .observe import remains
from .operations import Operations
from .properties import Violation


class Walk(NamedTuple):
    kind: str
    traits: tuple[str, ...]
    operations: tuple[str, ...]

    @classmethod
    def parse(cls, text):
        site, _colon, operations = text.partition(":")
        kind, *traits = site.split()
        return cls(kind, tuple(traits), tuple(filter(None, map(str.strip, operations.split(";")))))

    def __str__(self):
        return f"{' '.join((self.kind, *self.traits))}: {'; '.join(self.operations)}"


def run(walk, log=print):
    """Raise Violation unless the properties hold."""
    with ExitStack() as stack:
        life = Life(walk.kind, walk.traits, stack, log)
        operations = Operations(life)
        for operation in (*walk.operations, "recover"):
            log(f"--- {operation}")
            verb, *words = operation.split()
            getattr(operations, verb.replace("-", "_"))(*words)
        log("--- the last boot")
        for name in life.hosts:
            life.boot(name)
        walked = {name: remains(host) for name, host in life.hosts.items()}
    log("--- a host that gets the last inventory directly")
    direct = _direct_remains(life)
    for name, found in walked.items():
        expected = direct.get(name, direct[max(direct)])
        lines = [line for line in sorted(found ^ expected) if not allowed.residue(life, line)]
        if lines:
            diff = "".join(f"\n{'-' if line in expected else '+'} {line[:200]}" for line in lines[:12])
            raise Violation("residue", lines[0].split()[0], diff)


def _direct_remains(life):
    with ExitStack() as stack:
        direct = Life(life.kind, [*life.traits, "sample"], stack, life.log)
        direct.inventory.units, direct.inventory.holds = life.inventory.units, life.inventory.holds
        direct.inventory.removed, direct.writers.states = life.inventory.removed, life.writers.states
        direct.inventory.nulls = life.inventory.nulls
        Operations(direct).recover()
        for name in direct.hosts:
            direct.boot(name)
        return {name: remains(host) for name, host in direct.hosts.items()}


def failure_of(walk):
    """Return the walk's Violation or None, and the walk up to there."""
    lines = []
    try:
        with redirect_stdout(StringIO()), redirect_stderr(StringIO()):
            run(walk, lines.append)
    except Violation as violation:
        failure = violation
    except Exception as error:  # noqa: BLE001 - the other walks go on
        failure = Violation("crash", type(error).__name__, traceback.format_exc(-3))
    else:
        failure = None
    begun = sum(line.startswith("--- ") for line in lines)
    return failure, walk._replace(operations=walk.operations[:begun])


def shrink(walk, failure):
    """Drop the operations and traits that the failure does not need. Hypothesis would take hundreds of runs."""
    for part in ("operations", "traits"):
        size = len(getattr(walk, part))
        while size:
            start = 0
            while start < len(items := getattr(walk, part)):
                found, shorter = failure_of(walk._replace(**{part: items[:start] + items[start + size :]}))
                if found and found.args[:2] == failure.args[:2]:
                    walk, failure = shorter, found
                else:
                    start += size
            size //= 2
    return failure, walk
