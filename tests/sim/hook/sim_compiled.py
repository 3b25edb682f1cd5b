# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Cache the code that Python compiles from transferred sources, keyed by the source text.

Ansible sends a module as an archive of sources, and the bcd program also arrives as source. Without a cache, each run
compiles all of its imports again, which takes a quarter of a pass on a simulated host and half in an emulated machine.
The same text always compiles to the same code, so known texts are loaded from a directory. If that directory is not
writable, nothing is cached. The key also covers the Python version and the optimization level.
"""

from __future__ import annotations

import _imp
import builtins
import marshal
import os
import sys
import types
import zipimport
from _frozen_importlib_external import MAGIC_NUMBER

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

# The program's file names start with these: as the first release sends it, cached, and installed.
PROGRAM = ("carried/", "/var/cache/bcd-hostconfig/", "/usr/lib/bcd/")


def name(source: bytes) -> str:
    """The file that has the code of a text."""
    import hashlib

    return f"{MAGIC_NUMBER.hex()}-{sys.flags.optimize}-{hashlib.sha256(source).hexdigest()[:40]}"


def keep_in(place: str) -> None:
    """From now on take what is imported out of archives and streams from this directory, and add what is not there."""
    compile_archived = zipimport._compile_source  # type: ignore[attr-defined]
    compile_any: Any = compile

    def archived(path: str, source: bytes, *module: str) -> types.CodeType:
        return kept(place, path, source, lambda: compile_archived(path, source, *module))  # 3.15 names the module

    def any_source(source: Any, filename: Any, mode: str, *words: Any, **named: Any) -> Any:
        def make() -> Any:
            return compile_any(source, filename, mode, *words, **named)

        is_ours = isinstance(filename, str) and filename.startswith(PROGRAM) and isinstance(source, bytes)
        is_usual = mode == "exec" and named.get("optimize", -1) == -1
        return kept(place, filename, source, make) if is_ours and is_usual else make()

    zipimport._compile_source = archived  # type: ignore[attr-defined]
    builtins.compile = any_source


def kept(place: str, path: str, source: bytes, make: Callable[[], types.CodeType]) -> types.CodeType:
    """The code of a text: what is stored, or what `make` makes of it, which is stored then."""
    file = os.path.join(place, name(source))
    try:
        with open(file, "rb") as stored:
            known: types.CodeType = marshal.loads(stored.read())
        _imp._fix_co_filename(known, path)  # type: ignore[attr-defined]
        return known
    except (OSError, EOFError, ValueError, TypeError):
        pass
    code = make()
    try:
        with open(f"{file}.{os.getpid()}", "wb") as out:
            out.write(marshal.dumps(code))
        os.rename(out.name, file)  # whole or not at all
    except OSError:
        pass
    return code
