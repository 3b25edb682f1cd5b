# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What Ansible would work out anew in the process of every host, done once in the process that they are forked from."""

from __future__ import annotations

import gc
import os
import sys
from contextlib import suppress
from importlib import import_module
from itertools import islice

OURS = f"{__name__.partition('.plugins.')[0]}.plugins."


class LateImports:
    """What workers had to import of this collection, named in a file, so that later ones are forked with it.

    Ansible keeps no bytecode of collections. What only some inventories need (pools as AWX gives them, the filters of
    signed specs) would be compiled for every host, at twice the cost of all else; or in every run, for nothing.
    """

    def __init__(self, path: str) -> None:
        self._path = path
        self._taken = 0  # bytes of the file
        self._known = len(sys.modules)

    def tell(self) -> None:
        """In a worker: name what has been imported since it was forked, or told last. Raises nothing."""
        latest = list(islice(reversed(sys.modules), max(0, len(sys.modules) - self._known)))
        self._known = len(sys.modules)
        names = "".join(f"{name}\n" for name in latest if name.startswith(OURS))
        if names:
            with suppress(OSError), open(self._path, "ab", buffering=0) as out:
                out.write(names.encode())

    def take(self) -> None:
        """Before a fork: import what has been named since the last. Raises nothing."""
        told = b""
        with suppress(OSError), open(self._path, "rb") as source:
            source.seek(self._taken)
            told = source.read().rpartition(b"\n")[0]
        self._taken += len(told)
        for name in told.decode(errors="replace").split():
            if name.startswith(OURS):
                with suppress(Exception):  # then a worker that needs it says why not
                    import_module(name)
        self._known = len(sys.modules)


def prepare_workers() -> None:
    """Spare the workers what follows. It changes no result, and raises nothing.

    A worker inherits that a garbage collection is nearly due, and would then go through the results of all hosts before
    it, and copy their pages: so it looks for garbage only among what it has made itself.

    CPython's cache of type attributes holds on to 4,096 names, which Ansible makes anew for each look at a task's
    field. In time they lie all over the heap, and a worker copies a page for each that it displaces, a thousand in a
    large run: so it is forked with that cache empty.

    2.21 evaluates the type hints of its class of results when a process first reads a module's result, and again for
    an action's: a fifth of what a host's process costs. The main process reads none, so no worker inherits them.
    """
    os.register_at_fork(after_in_child=gc.freeze)
    clear = getattr(sys, "_clear_internal_caches", None) or getattr(sys, "_clear_type_cache", None)  # before 3.13
    if clear is not None:
        os.register_at_fork(before=clear)
    with suppress(Exception):  # it is no public interface: where it is otherwise, each worker does as it would
        from ansible._internal._task import UnifiedTaskResult

        for is_module in (True, False):
            UnifiedTaskResult.get_result_key_to_resolved_field_mapping(source_is_module=is_module)
