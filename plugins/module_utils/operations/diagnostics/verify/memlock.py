# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Check the locked-memory limit that jobs inherit from their daemon. RDMA locks every buffer that it registers.

The limit is read from the process, because a changed unit file has no effect before a restart.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from ....engine.host import Host
from ....errors import StepFailed
from ....health.devices import NOT_TESTED, PASSED, WARNING
from ....system.processes import find_named, read_cgroup, read_identity
from ....system.systemd.model import ADMIN_UNIT_DIR
from .checks import Verdict

# k3s and RKE2 start a containerd of their own, which has the limits of their service.
DAEMONS = "(containerd|dockerd|slurmd)(-wlm)?"
AFTERWARDS = {"slurmd": "Also set PropagateResourceLimitsExcept=MEMLOCK in slurm.conf, or jobs get their submitter's."}


def check_memlock(host: Host) -> Verdict:
    """Check every running containerd, dockerd and slurmd. Raises StepFailed."""
    limits = {(program, read_cgroup(host, pid).service, _soft_limit(host, pid)) for pid, program in _daemons(host)}
    running = sorted(it for it in limits if it[2])
    problems = [_describe(*it) for it in running if it[2] != "unlimited"]
    if problems:
        return WARNING, " ".join(problems)
    if not running:
        return NOT_TESTED, "None of containerd, dockerd and slurmd is running."
    return PASSED, f"Locked memory is unlimited for {', '.join(dict.fromkeys(it[0] for it in running))}."


def _daemons(host: Host) -> Iterator[tuple[int, str]]:
    """Yield the process ID and name of root's daemons. Those inside a container are part of a workload."""
    for pid, name in find_named(host, DAEMONS):
        identity = read_identity(host, pid)
        if not (identity.is_of_user or identity.is_in_namespace or identity.is_zombie):
            yield pid, name.removesuffix("-wlm")


def _soft_limit(host: Host, pid: int) -> str:
    """Return the bytes, "unlimited", or "" for a process that has just ended."""
    text = host.read(f"/proc/{pid}/limits") or ""
    match = re.search(r"(?m)^Max locked memory +(\d+|unlimited) ", text)
    if text and not match:
        raise StepFailed(f"/proc/{pid}/limits has no locked-memory limit. Check it with prlimit --pid {pid}.")
    return match[1] if match else ""


def _describe(program: str, service: str, limit: str) -> str:
    fix = (
        f"Put LimitMEMLOCK=infinity under [Service] in {ADMIN_UNIT_DIR}/{service}.d/memlock.conf. Then drain the host, "
        f"and run systemctl daemon-reload and systemctl restart {service}."
        if service
        else "Drain the host, and start it again after ulimit -l unlimited."
    )
    return (
        f"{program} may lock only {int(limit) // 1024} KiB of memory, so RDMA in its jobs fails with "
        f'"Cannot allocate memory". {fix} {AFTERWARDS.get(program, "Running containers keep their limit.")}'
    )
