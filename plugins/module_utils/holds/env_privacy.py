# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The path, lines and mode of a hold's env file. Every pass checks these, so they are apart from its CDI spec."""

from __future__ import annotations

from stat import S_IROTH

from ..engine.host import Host
from ..nvidia.claims import ENV_FILES
from .assignment import ALLOCATION, RESERVED_VARIABLES

PUBLIC_MODE = 0o644
PRIVATE_MODE = 0o640


def env_path(allocation: str) -> str:
    return f"{ENV_FILES}/{allocation}.env"


def parse_assigned_env(text: str) -> tuple[str, ...]:
    """Return the lines of an env file that came from the assignment."""
    return tuple(line for line in text.split("\n") if line and line.partition("=")[0] not in RESERVED_VARIABLES)


def env_mode(text: str) -> int:
    """Return the mode of an env file with this text."""
    return PRIVATE_MODE if parse_assigned_env(text) else PUBLIC_MODE


def read_exposed(host: Host) -> dict[str, str]:
    """Return the text of each env file whose assigned lines every account can read, by allocation."""
    files = {name.removesuffix(".env"): host.file(f"{ENV_FILES}/{name}") for name in host.names(ENV_FILES)}
    return {
        allocation: file.text
        for allocation, file in files.items()
        if ALLOCATION.fullmatch(allocation) and file and file.mode & S_IROTH and env_mode(file.text) == PRIVATE_MODE
    }
