# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Download a rollout's packages before its drain, and delete them when the host no longer needs them."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Any

from ..engine.host import Host
from ..engine.lease import read_lease
from ..engine.step import remove, run
from ..errors import BcdError
from ..system.distribution import distribution
from ..system.maintenance.rollout_record import (
    APPLYING,
    DONE,
    MID_CHANGE,
    ROLLED_BACK,
    ROLLING_BACK,
    Record,
    read_record,
)
from ..system.packages import dnf
from ..system.packages.backends import backend_for, keeping_downloads
from ..system.packages.downloads import FILE, PATH, Downloads, read_downloads
from ..system.packages.mirror import download_packages
from ..system.packages.probe import detect_manager
from ..units.nvidia_driver.source import SOURCE


def downloading_run(host: Host) -> str:
    """Return the run that has the host's lease, or "" if nothing is to be downloaded."""
    if host.predicted:
        return ""
    lease = read_lease(host)
    return lease.run if lease else ""


def download(host: Host, owner: str, commands: Sequence[tuple[str, ...]], what: str, **fields: Any) -> None:
    """Run the commands for the run `owner`, and record that with these fields of `Downloads`. Raises StepFailed."""
    if not commands:
        return
    manager = detect_manager(host, distribution(host))
    record = read_downloads(host) or Downloads()
    cached = _dnf_packages(host)
    _save(host, record)  # so that a killed run's files are deleted later
    try:
        _run_all(host, manager, commands, what)
        key = host.read(SOURCE.key_path(manager))
        if key and key not in record.keys:
            record = record._replace(keys=(*record.keys, key))
        record = record._replace(run=owner, **fields)
    except BcdError:
        _remove_files(host, _dnf_packages(host) - cached)  # the disk may be full
        discard_unless_mid_change(host)
        raise
    _save(host, record._replace(files=(*record.files, *sorted(_dnf_packages(host) - cached))))


def _run_all(host: Host, manager: str, commands: Iterable[tuple[str, ...]], what: str) -> None:
    for command in commands:
        program, *arguments = keeping_downloads(manager, command)
        download_packages(host, (program, *backend_for(manager).download_unlocked, *arguments), what)


def resume_downloads(host: Host, owner: str, settings: Mapping[str, Any]) -> None:
    """Give a run the downloads of one that was interrupted while it applied the same settings."""
    downloads = read_downloads(host)
    record = read_record(host)
    if downloads and record and record.phase == APPLYING and downloads.driver == settings:
        _save(host, downloads._replace(run=owner, space=None))


def follow_phase(host: Host, record: Record | None) -> None:
    """Delete the downloads at the end of a rollout. A failed host keeps them for the run that rolls it back."""
    downloads = None if host.predicted else read_downloads(host)
    if downloads is None:
        return
    if record is None or record.phase in (DONE, ROLLED_BACK):
        _discard(host, downloads)
    elif record.phase == ROLLING_BACK and downloads.has_rollback:
        _save(host, downloads._replace(run=downloading_run(host)))


def discard_unless_mid_change(host: Host) -> None:
    """Delete the downloads, unless the host may need them for a rollback."""
    record = read_record(host)
    if record is None or record.phase not in MID_CHANGE:
        follow_phase(host, None)


def _discard(host: Host, downloads: Downloads) -> None:
    """A failure must not fail a verified host. The record then stays, so that the next rollout tries again."""
    command = backend_for(detect_manager(host, distribution(host))).discard_downloads
    with suppress(BcdError):
        _remove_files(host, _dnf_packages(host).intersection(downloads.files))
        if command:
            host.apply(run(command, "Delete the downloaded packages"))
        _remove_files(host, [PATH])


def _remove_files(host: Host, paths: Iterable[str]) -> None:
    for path in sorted(paths):
        host.apply(remove(path, f"Remove {path}"))


def _dnf_packages(host: Host) -> set[str]:
    folders = [f"{cache}/{repository}/packages" for cache in dnf.CACHES for repository in host.names(cache)]
    return {f"{folder}/{name}" for folder in folders for name in host.names(folder)}


def _save(host: Host, downloads: Downloads) -> None:
    host.apply(FILE.write_step(downloads))
