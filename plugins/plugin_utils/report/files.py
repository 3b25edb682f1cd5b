# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Write the files of a report: the fleet document, its page, a document for each host, and the run history."""

from __future__ import annotations

import hashlib
import json
import os
import re
from collections.abc import Iterable, Mapping
from datetime import datetime
from pathlib import Path
from typing import Any

from ..files import PUBLIC, as_json, write_atomically
from . import history
from .document import VERSION
from .page import render_page

HOST_REPORT_KIND = "HostReport"
SAFE_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,99}")
PAGE = "fleet.html"


class ReportWriteError(Exception):
    """The report cannot be written."""


def write_report(folder: Path, document: Mapping[str, Any], now: datetime, keep: int) -> Path:
    """Write all files below `folder`, each atomically, and return the path of the page.

    `now` is in UTC. The history keeps the newest `keep` runs, including this one. Raises ReportWriteError.
    """
    try:
        runs = _update_history(folder / "history", document, now, keep)
        _write(folder / "fleet.json", as_json(document))
        _write(folder / PAGE, render_page(document, f"{now:%Y-%m-%d %H:%M} UTC", runs))
        _write_host_reports(folder / "hosts", document)
    except OSError as error:
        raise ReportWriteError(
            f"Cannot write the report to {error.filename or folder}: {error.strerror or error}. "
            "Set bcd_report_dir to a writable directory."
        ) from error
    return folder / PAGE


def file_names(hosts: Iterable[str]) -> dict[str, str]:
    """Return a safe file name for each host, unique even on a case-insensitive file system.

    A safe host name is used as it is. Any other gets a ~, which no safe name contains, and a digest of the name.
    """
    names: dict[str, str] = {}
    taken: set[str] = set()
    for host in sorted(hosts, key=lambda host: (SAFE_NAME.fullmatch(host) is None, host)):
        stem = host
        if not SAFE_NAME.fullmatch(host) or f"{host}.json".casefold() in taken:
            digest = hashlib.sha256(host.encode("utf-8", "replace")).hexdigest()
            stem = f"{re.sub('[^A-Za-z0-9._-]+', '_', host).lstrip('._-')[:60] or 'host'}~{digest[:16]}"
        names[host] = f"{stem}.json"
        taken.add(names[host].casefold())
    return names


def _update_history(folder: Path, document: Mapping[str, Any], now: datetime, keep: int) -> list[dict[str, Any]]:
    """Store this run, delete the runs that are too old, and return the rest, oldest first."""
    if keep > 0:
        _write(folder / history.run_file_name(document, now), as_json(history.run_record(document, now)))
    kept, old = history.split_newest(_list_files(folder), keep)
    for name in old:
        (folder / name).unlink(missing_ok=True)
    return history.read_runs(folder / name for name in kept)


def _write_host_reports(folder: Path, document: Mapping[str, Any]) -> None:
    """Write a document for each host, and delete the host reports of hosts that are no longer in the fleet."""
    names = file_names(document["hosts"])
    for host, name in names.items():
        header = {"kind": HOST_REPORT_KIND, "version": VERSION, "source": document["source"], "name": host}
        _write(folder / name, as_json({**header, "host": document["hosts"][host]}))
    written = {name.casefold() for name in names.values()}
    for name in _list_files(folder):
        if name.endswith(".json") and name.casefold() not in written and _is_host_report(folder / name):
            (folder / name).unlink(missing_ok=True)


def _is_host_report(path: Path) -> bool:
    try:
        content = json.loads(path.read_text(encoding="utf-8"))
    except (OSError, ValueError, RecursionError):
        return False
    return isinstance(content, dict) and content.get("kind") == HOST_REPORT_KIND


def _list_files(folder: Path) -> list[str]:
    """Return the names of the files in a folder, which need not exist."""
    return [entry.name for entry in os.scandir(folder) if entry.is_file()] if folder.is_dir() else []


def _write(path: Path, content: str) -> None:
    path.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
    write_atomically(path, content, PUBLIC)
