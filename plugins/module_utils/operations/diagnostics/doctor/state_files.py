# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read every state file, so that the doctor finds damage before a pass needs the file."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from ....converge import repairs, reset_record
from ....converge.devices import all_holds, own_events
from ....converge.node_spec import conditions, journal
from ....engine.host import Host
from ....engine.state_files import SHARED
from ....engine.state_format import StateFile
from ....errors import StepFailed
from ....health import record as health_record
from ....holds import kubernetes_releases, record
from ....system.boot import arguments
from ....system.containerd import restart
from ....system.kubernetes import cordon
from ....system.maintenance import (
    early_kernel,
    kept_drain,
    patch_record,
    paused,
    rollout_plan,
    rollout_record,
    unverified,
)
from ....system.packages import locks
from ....tenants import guests
from ....trust import accepted_spec
from ....units import registry
from ...metrics import history
from ...slurm_gres import record as gres_record

# A unit lists its own files. probe.py already reads the events and the files of engine.state_files.
FILES: tuple[StateFile[Any], ...] = (
    repairs.FILE,
    kubernetes_releases.RELEASES_FILE,
    gres_record.FILE,
    restart.FILE,
    conditions.FILE,
    history.FILE,
    all_holds.FILE,
    journal.FILE,
    own_events.FILE,
    cordon.FILE,
    cordon.HEALTH_FILE,
    health_record.FILE,
    reset_record.FILE,
    accepted_spec.FILE,
    locks.FILE,
    guests.PASSTHROUGH_FILE,
    paused.FILE,
    unverified.FILE,
    patch_record.FILE,
    early_kernel.FILE,
    kept_drain.FILE,
    rollout_record.FILE,
    rollout_plan.FILE,
    SHARED,
    record.HOLD_FILES,
    arguments.FILES,
)


def state_errors(host: Host) -> Iterator[str]:
    """Yield a message for each state file that is damaged, unreadable or from a newer release."""
    kinds = list(FILES)
    for name in registry.SHIPPED:
        kinds += registry.unit(name).state_files
    for kind in kinds:
        for file in kind.files(host):
            try:
                file.read(host)
            except StepFailed as error:
                yield error.message
