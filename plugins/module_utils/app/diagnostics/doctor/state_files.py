# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Check every state file with its own parser, so that the doctor finds damage before a pass needs the file."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial

from ....engine.host import Host
from ....engine.state_format import AGENT, ROLLOUT_PLAN
from ....errors import StepFailed
from ....health import record as health_record
from ....holds import kubernetes_releases, record
from ....nvidia.claims import RECORD, RECORDS, RELEASING, SLURM_GRES
from ....system import patch_record, paused, rollout_plan, rollout_record, unverified
from ....system.boot import arguments
from ....system.containerd import model as containerd_model
from ....system.containerd import restart
from ....system.kubernetes import cordon
from ....system.packages import locks
from ....tenants import guests
from ....trust import accepted_spec
from ....units import registry
from ...metrics import history
from ...reset import record as reset_record
from ...run import conditions, holds, journal, repairs, shared_settings
from ...slurm_gres import record as gres_record

# A unit declares its own files. probe.py already parses the events and the files of engine.state_files.
FILES: dict[str, Callable[[str], object]] = {
    AGENT: repairs.parse_record,
    RELEASING: kubernetes_releases.parse_record,
    SLURM_GRES: gres_record.parse_record,
    containerd_model.CHANGE_RECORD: restart.parse_record,
    conditions.RECORD: conditions.parse_record,
    history.RECORD: history.parse_history,
    holds.OBSERVED: holds.parse_observed,
    journal.DROPPED: journal.parse_dropped,
    cordon.RECORD: cordon.parse_record,
    cordon.HEALTH_RECORD: lambda text: cordon.parse_record(text, cordon.HEALTH_RECORD),
    health_record.RECORD: health_record.parse_record,
    reset_record.RECORD: reset_record.parse_record,
    accepted_spec.ACCEPTED_STATE_FILE: accepted_spec.parse,
    locks.LOCK_RECORD: locks.parse_record,
    guests.RECORD: lambda text: guests.parse_record(guests.RECORD, text),
    paused.PATH: paused.parse_record,
    unverified.PATH: unverified.parse_record,
    patch_record.PATH: patch_record.parse_record,
    rollout_record.PATH: rollout_record.parse_record,
    ROLLOUT_PLAN: rollout_plan.parse_mark,
    shared_settings.PATH: shared_settings.parse_owners,
}
FOLDERS: dict[str, Callable[[str, str], object]] = {
    RECORDS: record.parse,
    arguments.RECORD_DIR: arguments.parse_record,
}


def state_errors(host: Host) -> Iterator[str]:
    """Yield a message for each state file that is damaged, unreadable or from a newer release."""
    checks: dict[str, Callable[[str, str], object]] = {path: partial(_without_path, it) for path, it in FILES.items()}
    folders = dict(FOLDERS)
    for unit in map(registry.unit, registry.SHIPPED):
        checks.update(unit.state_files)
        folders.update(unit.state_folders)
    for folder, check in folders.items():
        for name in host.names(folder):
            if RECORD.fullmatch(name) if folder == RECORDS else not name.startswith("."):
                checks[f"{folder}/{name}"] = check
    for path, check in checks.items():
        try:
            if (text := host.read(path)) is not None:
                check(path, text)
        except StepFailed as error:
            yield error.message


def _without_path(parse: Callable[[str], object], _path: str, text: str) -> object:
    return parse(text)
