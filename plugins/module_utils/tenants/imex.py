# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""IMEX keeps every GPU open, which blocks a reset. It serves the jobs on all GPUs, so it stops only on an idle host."""

from __future__ import annotations

from ..engine.host import Host
from ..nvidia.blockers import ResetBlockers, read_reset_blockers
from ..nvidia.gpu import Gpu
from ..nvidia.packages.companions import IMEX
from ..system.packages.locks import IMEX_SERVICE
from ..system.systemd.probe import probe_service
from .account import read_tenants
from .model import Kind, describe, ids_of
from .table import Action, blockers


def reset_blockers(host: Host) -> ResetBlockers:
    """Like `read_reset_blockers`, with IMEX among the services if nobody needs it and it can be started again."""
    found = read_reset_blockers(host)
    if IMEX not in found.programs:
        return found
    service = probe_service(host, IMEX_SERVICE)
    may_stop = service.runs and not service.is_masked and not _users(host)
    return found._replace(services=(*found.services, IMEX_SERVICE)) if may_stop else found


def describe_imex_use(host: Host, found: ResetBlockers, gpu: Gpu) -> str:
    """Return a clause if IMEX has the GPU open and jobs keep it from being stopped, or else ""."""
    if IMEX not in found.programs or IMEX_SERVICE in found.services:
        return ""
    services = read_tenants(host, kinds=(Kind.SERVICE,))
    users = _users(host) if any(it.program == IMEX and it.has_any(ids_of(gpu)) for it in services) else ""
    return f"{IMEX} has it open, and must keep running while {users}" if users else ""


def _users(host: Host) -> str:
    return describe(blockers(read_tenants(host, Action.STOP_FABRIC_MANAGER), Action.STOP_FABRIC_MANAGER))
