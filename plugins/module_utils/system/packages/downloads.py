# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The record of the packages that a rollout downloaded before its drain.

While that run has the host's lease, passes use the package index as it is, the recorded keys and the downloaded
packages. They need a mirror only for a package that was not downloaded.
"""

from __future__ import annotations

from typing import Any, NamedTuple

from ...engine.host import Host
from ...engine.lease import read_lease
from ...engine.state_format import STATE, Fields, StateFile
from ...errors import StepFailed

PATH = f"{STATE}/package-downloads.json"
SHAPE = {"run": str, "driver": (dict, None), "has_rollback": bool, "keys": [str], "files": [str], "space": (dict, None)}


class Downloads(NamedTuple):
    """`driver` has the settings that the packages are for, and `keys` the public keys of the driver's sources.

    `files` are the packages that were added to dnf's cache. apt and zypper get a folder of their own. `space` has
    the fields of the new driver's `Need`.
    """

    run: str = ""
    driver: dict[str, Any] | None = None
    has_rollback: bool = False
    keys: tuple[str, ...] = ()
    files: tuple[str, ...] = ()
    space: dict[str, Any] | None = None


def _decode(fields: Fields) -> Downloads:
    keys = tuple(fields["keys"])
    files = tuple(fields["files"])
    return Downloads(fields["run"], fields.get("driver"), fields["has_rollback"], keys, files, fields.get("space"))


FILE = StateFile(PATH, shape=SHAPE, decode=_decode, encode=Downloads._asdict, mode=0o644, disposable=True)


def read_downloads(host: Host) -> Downloads | None:
    """Return the record. One that is damaged or unreadable only costs another download."""
    try:
        return FILE.read(host)
    except StepFailed:
        return None


def live_downloads(host: Host) -> Downloads | None:
    """Return the record if its run has the host's lease."""
    downloads = read_downloads(host)
    if downloads is None or host.uid() != 0:
        return None
    lease = read_lease(host)
    if lease is None or lease.run != downloads.run:
        return None
    return downloads
