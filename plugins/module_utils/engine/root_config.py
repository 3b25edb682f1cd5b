# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read /etc/bcd/config.toml and other files that decide what root does.

Such a file is trusted only if no other account could have written or replaced it.
"""

from __future__ import annotations

from typing import Any

from ..errors import Refused, RefusedByConfig
from ..formats.config_file import parse_config
from ..installation import CONFIG
from .host import Host
from .observations import File

FIX = "Make root its owner, and remove write permission for group and others."


def read_host_config(host: Host) -> dict[str, dict[str, Any]]:
    """Return the tables of config.toml, empty if it is absent. Raises Refused if another account could write it."""
    try:
        text = read_root_file(host, CONFIG)
        return {"": {}} if text is None else parse_config(text)
    except Refused as error:
        raise RefusedByConfig(error.message) from None


def read_root_file(host: Host, path: str) -> str | None:
    """Return the text of a file that only root controls, or None if it is absent.

    Raises Refused if the file is a symbolic link, or if another account owns it or can write it. When running as
    root, the same applies to its parent directories, through which the file could be replaced or removed.
    """
    if host.uid() == 0 and (directory := unsafe_parent(host, path)):
        raise Refused(
            f"{directory} is not a directory only root can write, and {path} controls the actions of root. {FIX}"
        )
    file = host.file(path)
    if file is None:
        return None
    if not is_root_file(file):
        raise Refused(f"{path} must be a regular file root owns that no one else can write")
    return file.text


def unsafe_parent(host: Host, path: str) -> str:
    """Return the nearest parent directory in which an account other than root could replace the file, or ""."""
    while path:
        path = path.rpartition("/")[0]
        directory = host.file(path or "/")
        if directory is not None and not only_root_can_write(directory):
            return path or "/"
    return ""


def is_root_file(file: File) -> bool:
    """Return whether it is a regular file that only root can write."""
    return file.regular and only_root_can_write(file)


def only_root_can_write(file: File) -> bool:
    """Return whether root owns the file and nobody else can write it. A symbolic link's mode never passes."""
    return file.uid == 0 and not file.mode & 0o022
