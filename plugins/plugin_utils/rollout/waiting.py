# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decide what a run may do with a host that an earlier one has kept drained."""

from __future__ import annotations

from collections.abc import Sequence

from ...module_utils.system.kept_drain import KeptDrain
from ...module_utils.system.patch_record import PATCHING, PatchRecord
from .facts import Facts
from .options import Options
from .waves import HostState


def new_kept_drain(facts: Facts, options: Options, jobs: str, gpus: Sequence[str]) -> KeptDrain:
    """Return the record of this run's drain, which is for these GPUs in a reset. The host dates the first one."""
    since = facts.kept_drain.since if facts.kept_drain else 0
    return KeptDrain(options.playbook, _request(options, gpus), jobs, since)


def _request(options: Options, gpus: Sequence[str] = ()) -> list[str]:
    """Return the settings by which a run takes more hosts than the plain playbook, the decisive one first."""
    if options.has_request:
        record = PatchRecord(PATCHING, request=options.request, tasks=options.patch_tasks)
        return record._replace(updates_driver=options.update_driver, updates_system=options.update_system).settings()
    return [f"bcd_reset_gpus={','.join(gpus)}"] if options.gpus else []


def owns_drain(facts: Facts, options: Options) -> bool:
    """Return whether the host has a kept drain that this run may end. A plain reboot may not end patch day's."""
    drain = facts.kept_drain
    if drain is None or drain.playbook != options.playbook:
        return False
    names = [setting.partition("=")[0] for setting in _request(options)]
    return not drain.settings or drain.settings[0].partition("=")[0] in names


def with_kept_drain(state: HostState, facts: Facts, options: Options) -> HostState:
    """Let only its own run return a waiting host to service."""
    if not facts.maintenance.waiting:
        return state
    return state._replace(cordoned=owns_drain(facts, options))
