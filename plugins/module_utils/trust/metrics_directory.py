# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The directory in which root's config.toml asks for metrics."""

from __future__ import annotations

from typing import Any

from ..errors import Refused
from ..formats.config_file import Tables

TABLE = "metrics"
KEY = "textfile_directory"
FILE_NAME = "bcd.prom"


def metrics_file(tables: Tables) -> str:
    """Return the path of the metrics file, or "" if metrics are off. Raises Refused for an invalid directory."""
    directory: Any = tables.get(TABLE, {}).get(KEY, "")
    if directory == "":
        return ""
    if (
        not (isinstance(directory, str) and directory[0] == "/" and directory.isprintable())
        or "/../" in f"{directory}/"
    ):
        raise Refused(
            f"Invalid [{TABLE}] {KEY} {directory!r}: use the absolute path that node_exporter's "
            "--collector.textfile.directory names."
        )
    return "/".join(["", *(part for part in directory.split("/") if part not in ("", ".")), FILE_NAME])
