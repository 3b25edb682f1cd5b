# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Take the lease of a pool, so that two runs do not spend the same disruption budget."""

from __future__ import annotations

import getpass
import socket
import time
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from ...sentences import sentences
from ..model.blocker import Blocker, Effect
from ..model.names import pool_label
from ..model.results import problem_of
from ..pool.member import Member
from ..remote.host import RemoteHost
from .keeper import run_process
from .ledger import Ledger


def leased_blocker(pool: str, holder: str) -> Blocker:
    """Return the blocker of a host whose pool another run has."""
    cause = sentences(f"Another run is working on {pool_label(pool)}: {holder}")
    return Blocker("PoolLeased", Effect.FAIL, cause, "Run again when it has ended.")


def take_lease(ledger: Ledger, host: RemoteHost, lease_host: Member) -> bool:
    """Take a pool's lease if the host is one of its lease hosts, and return whether that has to be kept."""
    pool = ledger.pool(lease_host.pool)
    if pool.is_displaced or lease_host.host not in pool.lease_hosts:
        return False
    result = host.set_lease("hold")
    other = result.get("other_run")
    problem = problem_of(result)
    with ledger.editing(lease_host.pool) as pool:
        if other:
            pool.displace(lease_host.host, leased_blocker(pool.name, other["holder"]))
        elif problem and lease_host.host == pool.lease_hosts[-1]:  # the other lease host may be outside the run
            pool.displace(
                lease_host.host, Blocker("RecordFailed", Effect.FAIL, f"Cannot take the pool's lease: {problem}")
            )
        elif problem:  # it keeps a lease during its maintenance, like any other host
            pool.lease_hosts.remove(lease_host.host)
    return not (other or problem)


def describe_run(playbook: str, variables: Mapping[str, Any]) -> str:
    """Describe this run to the operator of another."""
    user = "an unknown user"
    with suppress(KeyError, OSError):  # a container may run under a number alone
        user = getpass.getuser()
    owner = f"AWX job {variables['awx_job_id']}" if "awx_job_id" in variables else f"{user} on {socket.gethostname()}"
    return f"{playbook} by {owner} (process {run_process()}), since {time.strftime('%Y-%m-%d %H:%M %Z')}"
