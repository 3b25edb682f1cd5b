# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Fail a Python process of a mapped host when it opens, lists or changes a path outside its tree.

This catches I/O that the mapping has missed. It is no sandbox: Python reports neither `stat` nor the I/O of C code.
"""

from __future__ import annotations

import os
import sys
from typing import Any

from tests.sim.paths import CHECKOUT

# Python's audit events, and which of their arguments are paths.
FOLLOW_LINKS = dict.fromkeys(
    ("open", "os.listdir", "os.scandir", "os.chmod", "os.chown", "os.truncate", "os.utime"), (0,)
)
KEEP_LINKS = {
    "os.mkdir": (0,),
    "os.remove": (0,),
    "os.rmdir": (0,),
    "os.rename": (0, 1),
    "os.link": (0, 1),
    "os.symlink": (1,),
}
PATH_ARGUMENTS = {**FOLLOW_LINKS, **KEEP_LINKS, "socket.connect": (1,), "socket.bind": (1,)}


class LeftTheTree(RuntimeError):
    """Not an OSError, which the collection would handle as a state of the host."""


def confine(root: str) -> None:
    """From now on, allow only the tree and Python's own code."""
    os.chdir(root)
    allowed = tuple(f"{place}/" for place in (*sys.path, CHECKOUT, os.devnull) if place)

    def is_allowed(event: str, path: str) -> bool:
        if not f"{path}/".startswith(f"{root}/"):
            return f"{os.path.normpath(path)}/".startswith(allowed)
        if event in KEEP_LINKS and path != root:
            path = os.path.dirname(path)
        return f"{os.path.realpath(path)}/".startswith(f"{root}/")

    def audit(event: str, arguments: tuple[Any, ...]) -> None:
        for index in PATH_ARGUMENTS.get(event, ()):
            if isinstance(arguments[index], (str, bytes, os.PathLike)):
                path = os.fsdecode(arguments[index])
                # A relative path starts at the tree, or at a directory that was checked when it was opened.
                if os.path.isabs(path) and not is_allowed(event, path):
                    raise LeftTheTree(f"{event} of {path} leaves the simulated host. Map it in tests/sim/mapped.")

    sys.addaudithook(audit)
