# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Write files as root in a way that no other account can redirect.

Every directory from / down must be writable by root alone. Each one is opened relative to its parent without
following symbolic links, and is checked through the open descriptor. Swapping a directory after the check therefore
has no effect.
"""

from __future__ import annotations

import errno
import os
import stat
from contextlib import suppress

from ..errors import StepFailed


def open_directory(path: str, create: bool = False) -> int:
    """Return a descriptor of the directory. Raises FileNotFoundError if it is absent and `create` is false.

    Raises StepFailed, not retryable, if a component is a symbolic link, is not a directory, is not owned by root, or
    is writable by its group or by others.
    """
    current = _require_root_only(os.open("/", os.O_RDONLY | os.O_DIRECTORY), "/")
    walked = ""
    try:
        for part in [part for part in path.split("/") if part]:
            walked += "/" + part
            child = _require_root_only(_open_child(current, part, walked, create), walked)
            os.close(current)
            current = child
    except BaseException:
        os.close(current)
        raise
    return current


def write(path: str, data: bytes, mode: int) -> None:
    """Replace a file atomically and durably. A reader sees either the whole old file or the whole new one."""
    directory, name = os.path.split(path)
    _replace(open_directory(directory, create=True), name, data, mode)


def publish(path: str, data: bytes) -> None:
    """Like `write`, for a world-readable file in an existing directory that another account may own.

    That account can replace the file, so bcd must never read it back. It cannot redirect the write: no symbolic link is
    followed, and the file is always a new one.
    """
    directory, name = os.path.split(path)
    dir_fd = os.open("/", os.O_RDONLY | os.O_DIRECTORY)
    for part in filter(None, directory.split("/")):
        parent = dir_fd
        try:
            dir_fd = os.open(part, os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW, dir_fd=parent)
        except NotADirectoryError:
            raise StepFailed(f"{part} in {path} is a file or a symbolic link. Use the real directory.") from None
        finally:
            os.close(parent)
    _replace(dir_fd, name, data, 0o644)


def _replace(dir_fd: int, name: str, data: bytes, mode: int) -> None:
    """Replace a file in a directory, and close the directory."""
    temporary = _temporary_name(name)
    try:
        _unlink(temporary, dir_fd)  # a killed pass may have left one
        fd = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW, 0o600, dir_fd=dir_fd)
        try:
            _fill(fd, data, mode)
        except BaseException:
            _unlink(temporary, dir_fd)
            raise
        finally:
            os.close(fd)
        os.replace(temporary, name, src_dir_fd=dir_fd, dst_dir_fd=dir_fd)
        os.fsync(dir_fd)
    finally:
        os.close(dir_fd)


def remove(path: str) -> None:
    """Remove a file if it exists, along with the temporary file of an interrupted `write`."""
    directory, name = os.path.split(path)
    try:
        dir_fd = open_directory(directory)
    except FileNotFoundError:
        return
    try:
        _unlink(name, dir_fd)
        _unlink(_temporary_name(name), dir_fd)
        os.fsync(dir_fd)
    finally:
        os.close(dir_fd)


def open_lock(path: str) -> int:
    """Return the descriptor of a lock file, creating it so that only root can open it."""
    directory, name = os.path.split(path)
    dir_fd = open_directory(directory, create=True)
    try:
        return os.open(name, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, 0o600, dir_fd=dir_fd)
    finally:
        os.close(dir_fd)


def _open_child(parent: int, name: str, path: str, create: bool) -> int:
    flags = os.O_RDONLY | os.O_DIRECTORY | os.O_NOFOLLOW
    try:
        return os.open(name, flags, dir_fd=parent)
    except FileNotFoundError:
        if not create:
            raise
        try:
            os.mkdir(name, 0o755, dir_fd=parent)
        except FileExistsError:  # another process was faster, as in /run after a boot
            return _open_child(parent, name, path, create=False)
        child = os.open(name, flags, dir_fd=parent)
        os.fchmod(child, 0o755)  # regardless of the umask
        return child
    except OSError as error:
        if error.errno in (errno.ENOTDIR, errno.ELOOP):
            raise _unsafe_directory(path) from None
        raise


def _require_root_only(dir_fd: int, path: str) -> int:
    """Return the descriptor if only root can write the directory. Otherwise close it and raise StepFailed."""
    status = os.fstat(dir_fd)
    if stat.S_ISDIR(status.st_mode) and status.st_uid == 0 and not status.st_mode & 0o022:
        return dir_fd
    os.close(dir_fd)
    raise _unsafe_directory(path)


def _unsafe_directory(path: str) -> StepFailed:
    return StepFailed(
        f"{path} is not a directory only root can write: bcd will not write as root under it", retryable=False
    )


def _temporary_name(name: str) -> str:
    return f".{name}.bcd-new"


def _fill(fd: int, data: bytes, mode: int) -> None:
    view = memoryview(data)
    while view:
        view = view[os.write(fd, view) :]
    os.fchmod(fd, mode)
    os.fsync(fd)


def _unlink(name: str, dir_fd: int) -> None:
    with suppress(FileNotFoundError):
        os.unlink(name, dir_fd=dir_fd)
