# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Cache a compiled copy of the program on a host where it is not installed.

An entry is one file: a line with the path of the interpreter, a line with a checksum, the bytecode, and a zip with
MAIN. The controller chooses its name and checks its ownership before it runs it (see
plugin_utils/transport/commands.py). Entries appear in one rename. A running program holds a shared lock on its file,
because zipimport reopens it.
"""

from __future__ import annotations

import fcntl
import glob
import hashlib
import io
import marshal
import os
import sys
import zipfile
import zlib
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from importlib.util import MAGIC_NUMBER
from pathlib import Path

from ...engine import host as machine
from ...engine import rootfs
from ...errors import BcdError
from ...trust.config import require_managed_host
from ..interpreter import why_uncached
from . import request
from .importer import compile_module
from .protocol import CACHE, TEMPORARY_FOLDER, TEMPORARY_PREFIX

MAX_ENTRIES = 3
# zipimport verifies no checksums, so an entry verifies itself. The checksum covers the bytecode version too. A damaged
# or outdated entry exits before it starts the request, and the controller then sends the program again.
# The package has an importer of its own, because zipimport reads and unpacks every module twice. The file is mapped,
# because a pass needs less than half of its megabytes.
MAIN = """\
import fcntl, functools, gc, marshal, mmap, os, sys, zipimport, zlib
from importlib.machinery import ModuleSpec
from importlib.util import MAGIC_NUMBER

entry = open(sys.path[0], "rb")
fcntl.flock(entry, fcntl.LOCK_SH)
entry.readline()
checksum = int(entry.readline())
BODY = memoryview(mmap.mmap(entry.fileno(), 0, access=mmap.ACCESS_READ))[entry.tell() :]
if checksum != zlib.crc32(BODY, zlib.crc32(MAGIC_NUMBER)) or not os.fstat(entry.fileno()).st_nlink:
    sys.exit("bcd: the cached program is damaged or outdated")
MODULES = marshal.loads(zipimport.zipimporter(sys.path[0]).get_data("modules"))


class Importer:
    def find_spec(self, name, path, target=None):
        return ModuleSpec(name, self, is_package=MODULES[name][0]) if name in MODULES else None

    def create_module(self, spec):
        return None

    def exec_module(self, module):
        _is_package, offset = MODULES[module.__name__]
        exec(marshal.loads(BODY[offset:]), vars(module))

    def get_source(self, name):
        return read_sources()[name]

@functools.cache
def read_sources():
    return marshal.loads(zipimport.zipimporter(sys.path[0]).get_data("sources"))


sys.meta_path.insert(0, Importer())
gc.set_threshold(500_000)

from bcd.entry.program.request import run

status = run({digest!r})
gc.freeze()  # the exit need not search the loaded code for garbage
sys.exit(status)
"""


def run_and_store(archive: bytes, name: str) -> int:
    """Answer the request for a program that was sent with it, then cache that program unless `name` is empty."""
    status = request.run(hashlib.sha256(archive).hexdigest())
    if name:
        with suppress(BcdError, OSError):  # without a cache the next task is only slower
            require_managed_host(machine.open_machine())
            store(archive, name)
    return status


def store(archive: bytes, name: str, interpreter: str = sys.executable) -> None:
    """Cache the program's zip, and remove the oldest entries and the leftovers of killed runs.

    Later runs start `interpreter` as root, so nothing is cached if another account could replace it.
    """
    if why_uncached(interpreter):
        return
    with _locked_cache():
        path = f"{CACHE}/{name}"
        others = sorted((entry for entry in _entries() if entry != path), key=lambda entry: os.lstat(entry).st_mtime_ns)
        drafts = glob.glob(f"{CACHE}/.*")
        temporary = glob.glob(f"{TEMPORARY_FOLDER}/{TEMPORARY_PREFIX}*")
        _remove_unused([path, *others[: 1 - MAX_ENTRIES], *drafts, *temporary])
        if not os.path.lexists(path):  # otherwise a concurrent run has stored it, and it is in use
            compiled = _compile(archive)
            header = os.fsencode(f"{interpreter}\n{zlib.crc32(MAGIC_NUMBER + compiled)}\n")
            rootfs.write(path, header + compiled, 0o600)


def clear() -> None:
    """Remove the entries that are not in use. The controller prefers an entry to the installed program."""
    if _entries():
        with suppress(BcdError, OSError), _locked_cache():
            _remove_unused(_entries())


def _entries() -> list[str]:
    return glob.glob(f"{CACHE}/*")


@contextmanager
def _locked_cache() -> Iterator[None]:
    """Create and lock the cache. Raise StepFailed if another account could write it, OSError if it is locked."""
    folder = rootfs.open_directory(CACHE, create=True)
    try:
        os.fchmod(folder, 0o700)
        fcntl.flock(folder, fcntl.LOCK_EX | fcntl.LOCK_NB)
        yield
    finally:
        os.close(folder)


def _remove_unused(paths: Iterable[str]) -> None:
    for path in paths:
        with suppress(OSError), Path(path).open("rb") as file:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            os.unlink(path)


def _compile(archive: bytes) -> bytes:
    """Return the code of all modules, followed by a zip that `python -I` can run.

    The zip's `modules` has, by name, whether each is a package, and the offset of its code. Its `sources` are for
    engine/standalone.py.
    """
    modules = {}
    texts = {}
    bytecode = bytearray()
    with zipfile.ZipFile(io.BytesIO(archive)) as sources:
        for path in sources.namelist():
            if path != "__main__.py":
                code = compile_module(path, sources.read(path))
                name = path.removesuffix(".py").removesuffix("/__init__").replace("/", ".")
                modules[name] = (path.endswith("/__init__.py"), len(bytecode))
                bytecode += marshal.dumps(code)
                texts[name] = sources.read(path).decode()
    output = io.BytesIO()
    with zipfile.ZipFile(output, "w") as compiled:
        compiled.writestr(zipfile.ZipInfo("__main__.py"), MAIN.format(digest=hashlib.sha256(archive).hexdigest()))
        compiled.writestr(zipfile.ZipInfo("modules"), marshal.dumps(modules))
        compiled.writestr(zipfile.ZipInfo("sources"), marshal.dumps(texts), zipfile.ZIP_DEFLATED, 1)
    return bytes(bytecode) + output.getvalue()
