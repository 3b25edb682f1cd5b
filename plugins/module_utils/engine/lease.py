# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The lease of a running maintenance playbook on this host.

The run renews it for as long as it lives. It is kept in /run, so a lease never outlasts a boot.
"""

from __future__ import annotations

from typing import NamedTuple

from .host import Host
from .state_format import Fields, StateFile

PATH = "/run/bcd-hostconfig/lease.json"
SECONDS = 60  # without a renewal, the run then counts as dead
SHAPE = {"run": str, "holder": str, "renewed": int, "patience": int}


class Lease(NamedTuple):
    """`holder` describes the run to people. `patience` is how many seconds its passes wait for the host's lock."""

    run: str
    holder: str
    renewed: int  # Unix time
    patience: int = 0


def _decode(fields: Fields) -> Lease:
    return Lease(*(fields[name] for name in Lease._fields))


# Disposable, because a live run would have replaced a damaged file.
FILE = StateFile(PATH, shape=SHAPE, decode=_decode, encode=Lease._asdict, mode=0o644, disposable=True)


def read_lease(host: Host) -> Lease | None:
    """Return the lease of a live run. Raises StepFailed if the file cannot be read."""
    lease = FILE.read(host)
    if lease is None or abs(host.time() - lease.renewed) >= SECONDS:
        return None
    return lease
