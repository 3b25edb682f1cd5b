# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""List the files of `.d` directories as systemd and kmod do."""

from __future__ import annotations

from ..engine.host import Host


def drop_ins(host: Host, directories: tuple[str, ...], suffix: str = ".conf") -> list[str]:
    """Return the files in reading order. A file hides those of the same name in later directories."""
    paths = {name: f"{folder}/{name}" for folder in reversed(directories) for name in host.names(folder)}
    return [path for name, path in sorted(paths.items()) if name.endswith(suffix)]
