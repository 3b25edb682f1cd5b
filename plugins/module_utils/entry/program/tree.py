# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Publish, verify and remove a directory of code that root runs, below directories that only root can write."""

from __future__ import annotations

import compileall
import marshal
import os
import stat
from collections.abc import Callable, Mapping
from contextlib import suppress
from importlib.util import MAGIC_NUMBER, cache_from_source
from pathlib import Path
from py_compile import PycInvalidationMode

from ...engine import rootfs

DRAFT = ".bcd-new"
PYCACHE = "__pycache__"
PYC_HEADER_SIZE = 16  # bytes (PEP 552)


def publish(folder: str, name: str, parts: Mapping[str, bytes]) -> None:
    """Create the directory `name` in `folder` from files keyed by relative path, and compile them.

    The directory is synced before it is renamed into place, so a reader sees all of it or nothing. Raise StepFailed if
    another account could write `folder`, and OSError if `name` exists.
    """
    draft = f".{name}{DRAFT}"
    discard(folder, draft)  # left by a killed run
    for path, data in parts.items():
        directory, file = os.path.split(f"{folder}/{draft}/{path}")
        below = rootfs.open_directory(directory, create=True)
        try:
            flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW
            with os.fdopen(os.open(file, flags, 0o600, dir_fd=below), "wb") as out:
                out.write(data)
                os.fchmod(out.fileno(), 0o644)  # regardless of the umask
        finally:
            os.close(below)
    _compile(f"{folder}/{draft}", f"{folder}/{name}")
    _sync(f"{folder}/{draft}")
    parent = rootfs.open_directory(folder)
    try:
        os.rename(draft, name, src_dir_fd=parent, dst_dir_fd=parent)
        os.fsync(parent)
    finally:
        os.close(parent)


def _compile(directory: str, name: str) -> None:
    """Compile a directory that will be renamed to `name`. Python never compares this bytecode with its source."""

    umask = os.umask(0o022)
    try:
        compileall.compile_dir(
            directory,
            quiet=2,
            force=True,
            stripdir=directory,
            prependdir=name,
            invalidation_mode=PycInvalidationMode.UNCHECKED_HASH,
        )
    finally:
        os.umask(umask)


def _sync(directory: str) -> None:
    for folder, _folders, names in os.walk(directory):
        for path in (*(os.path.join(folder, name) for name in names), folder):
            descriptor = os.open(path, os.O_RDONLY | os.O_NOFOLLOW)
            try:
                os.fsync(descriptor)
            finally:
                os.close(descriptor)


def is_intact(folder: str, name: str, parts: Mapping[str, bytes]) -> bool:
    """Return whether the directory has exactly these files, compiled for this Python and writable only by root."""

    directory = f"{folder}/{name}"
    files = set()
    for at, _folders, names in os.walk(directory):
        if not _is_trusted(os.lstat(at), stat.S_ISDIR):
            return False
        files |= {os.path.join(at, file) for file in names if os.path.basename(at) != PYCACHE}
    if files != {f"{directory}/{path}" for path in parts}:
        return False
    for path, data in parts.items():
        current = f"{directory}/{path}"
        if not _is_trusted(os.lstat(current), stat.S_ISREG) or Path(current).read_bytes() != data:
            return False
        if path.endswith(".py") and not _has_bytecode(current, data):
            return False
    return True


def _has_bytecode(path: str, source: bytes) -> bool:
    """Return whether the file's bytecode is intact and only root can write it."""
    bytecode = cache_from_source(path)
    try:
        if not _is_trusted(os.lstat(bytecode), stat.S_ISREG):
            return False
        expected = compile(source, path, "exec", dont_inherit=True)
        data = Path(bytecode).read_bytes()
        return data.startswith(MAGIC_NUMBER) and bool(marshal.loads(data[PYC_HEADER_SIZE:]) == expected)
    except (OSError, EOFError, SyntaxError, TypeError, ValueError):
        return False


def _is_trusted(status: os.stat_result, kind: Callable[[int], bool]) -> bool:
    return kind(status.st_mode) and status.st_uid == 0 and not status.st_mode & 0o022


def discard(folder: str, name: str) -> None:
    """Remove a file or directory tree if it exists, without following links.

    A directory is first renamed to a draft, so a half-removed one is never mistaken for a program.
    """
    try:
        parent = rootfs.open_directory(folder)
    except FileNotFoundError:
        return
    try:
        if not _is_directory(name, parent):
            with suppress(FileNotFoundError):
                os.unlink(name, dir_fd=parent)
            return
        if not name.endswith(DRAFT):
            draft = f".{name}{DRAFT}"
            discard(folder, draft)
            os.rename(name, draft, src_dir_fd=parent, dst_dir_fd=parent)
            name = draft
        for _directory, folders, names, current in os.fwalk(name, topdown=False, follow_symlinks=False, dir_fd=parent):
            for file in names:
                os.unlink(file, dir_fd=current)
            for below in folders:  # includes links to directories
                (os.rmdir if _is_directory(below, current) else os.unlink)(below, dir_fd=current)
        os.rmdir(name, dir_fd=parent)
    finally:
        os.close(parent)


def _is_directory(name: str, folder: int) -> bool:
    try:
        return stat.S_ISDIR(os.lstat(name, dir_fd=folder).st_mode)
    except FileNotFoundError:
        return False
