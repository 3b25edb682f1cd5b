# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Build the bcd program: the collection's module_utils as one zip that Python can run.

The build is reproducible. Names are sorted, times and modes are fixed, and nothing is compressed, because builds of
zlib differ.
"""

from __future__ import annotations

import hashlib
import io
import os
import re
import zipfile
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from ...module_utils.installation import VERSION
from ..files import PRIVATE, write_atomically

PACKAGE = "bcd"
SOURCES = str(Path(__file__).resolve().parents[2] / "module_utils")
NEEDS_ANSIBLE = ("entry/ansible_module.py",)  # a host has no Ansible
ZIP_EPOCH = (1980, 1, 1, 0, 0, 0)
REGULAR_FILE = 0o100644
UNIX = 3
MAIN = """import sys

from bcd.entry.python_version import version_error

error = version_error("bcd_program_python")
if error:
    sys.exit(error)

from bcd.entry.cli.main import main

sys.exit(main(sys.argv[1:]))
"""


class Program(NamedTuple):
    """The program's zip and the version of the collection that it was built from."""

    version: str
    data: bytes

    @property
    def name(self) -> str:
        """The file name of the zip."""
        return f"{PACKAGE}-{self.version}.pyz"

    @property
    def sha256(self) -> str:
        """The digest of the zip, in hex."""
        return hashlib.sha256(self.data).hexdigest()


def program(sources: str = SOURCES) -> Program:
    """Build the program from a module_utils directory."""
    files = {"__main__.py": MAIN.encode()}
    for path in _python_files(sources):
        name = path.removeprefix(sources).lstrip("/")
        if name not in NEEDS_ANSIBLE:
            files[f"{PACKAGE}/{name}"] = Path(path).read_bytes()
    return Program(VERSION, _zip(files))


def program_digest(cache: Path, sources: str = SOURCES) -> str:
    """Return the program's `sha256`, which is all that a converged host needs.

    The directory `cache` remembers the last one, until a source file or its path changes.
    """
    record = cache / "program-digest"
    fingerprint = _fingerprint([__file__, *_python_files(sources)])
    with suppress(OSError, ValueError):
        recorded, digest = record.read_text("ascii").split()
        if recorded == fingerprint and re.fullmatch(r"[0-9a-f]{64}", digest):  # it becomes part of a shell command
            return digest
    digest = program(sources).sha256
    with suppress(OSError):  # the next run is only slower
        cache.mkdir(mode=0o700, exist_ok=True)
        write_atomically(record, f"{fingerprint} {digest}\n", PRIVATE)
    return digest


def _python_files(directory: str) -> Iterator[str]:
    for folder, folders, names in os.walk(directory):
        folders[:] = sorted(set(folders) - {"__pycache__"})
        yield from (os.path.join(folder, name) for name in sorted(names) if name.endswith(".py"))


def _fingerprint(paths: list[str]) -> str:
    """Return a digest of the files' metadata. Unlike the modification time, no installer preserves the change time."""
    metadata = []
    for path in paths:
        status = os.stat(path)
        metadata.append((path, status.st_size, status.st_mtime_ns, status.st_ctime_ns))
    return hashlib.sha256(repr((VERSION, metadata)).encode()).hexdigest()


def _zip(files: dict[str, bytes]) -> bytes:
    out = io.BytesIO()
    with zipfile.ZipFile(out, "w", zipfile.ZIP_STORED) as archive:
        for name in sorted(files):
            entry = zipfile.ZipInfo(name, ZIP_EPOCH)
            entry.create_system = UNIX
            entry.external_attr = REGULAR_FILE << 16
            archive.writestr(entry, files[name])
    return out.getvalue()
