# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Check every state file with its own parser, so that the doctor finds damage before a pass needs the file."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial

from ....engine.host import Host
from ....engine.state_format import AGENT
from ....errors import StepFailed
from ....health import record as health_record
from ....holds import kubernetes_releases, record
from ....nvidia import vfio
from ....nvidia.claims import RECORD, RECORDS, RELEASING, SLURM_GRES
from ....system import rollout_record
from ....system.boot import arguments
from ....system.containerd import model as containerd_model
from ....system.containerd import restart
from ....system.kubernetes import cordon
from ....system.kubernetes import model as kubernetes_model
from ....system.kubernetes import probe as kubernetes_probe
from ....system.packages import locks
from ....tenants import guests
from ....trust import accepted_spec
from ....units.container_toolkit import cdi_spec
from ....units.hugepages import boot_arguments
from ....units.k8s_join.packages import probe as packages_probe
from ....units.k8s_join.packages import state as packages_state
from ....units.k8s_join.swap import sources
from ....units.kernel_modules import plan as kernel_modules_plan
from ...metrics import history
from ...reset import record as reset_record
from ...run import holds, journal, repairs, shared_settings
from ...slurm_gres import record as gres_record

# The files of engine.state_files and the events are not listed, because probe.py already parses them.
FILES: dict[str, Callable[[str], object]] = {
    AGENT: repairs.parse_record,
    RELEASING: kubernetes_releases.parse_record,
    SLURM_GRES: gres_record.parse_record,
    cdi_spec.STAMP: cdi_spec.check_stamp,
    containerd_model.CHANGE_RECORD: restart.parse_record,
    history.RECORD: history.parse_history,
    holds.OBSERVED: holds.parse_observed,
    **{path: partial(boot_arguments.check_record, path) for path in boot_arguments.RECORDS.values()},
    journal.DROPPED: journal.parse_dropped,
    cordon.RECORD: cordon.parse_record,
    cordon.HEALTH_RECORD: lambda text: cordon.parse_record(text, cordon.HEALTH_RECORD),
    health_record.RECORD: health_record.parse_record,
    reset_record.RECORD: reset_record.parse_record,
    packages_state.HELD: packages_probe.parse_held,
    kubernetes_model.FORMER_NODE_RECORD: kubernetes_probe.parse_former,
    kubernetes_model.RECORD: kubernetes_probe.parse_membership,
    accepted_spec.ACCEPTED_STATE_FILE: accepted_spec.parse,
    locks.LOCK_RECORD: locks.parse_record,
    guests.RECORD: lambda text: guests.parse_record(guests.RECORD, text),
    rollout_record.PATH: rollout_record.parse_record,
    shared_settings.PATH: shared_settings.parse_owners,
    sources.RECORD: sources.parse_record,
    vfio.RECORD: vfio.parse_record,
}
FOLDERS: dict[str, Callable[[str, str], object]] = {
    RECORDS: record.parse,
    arguments.RECORD_DIR: arguments.parse_record,
    kernel_modules_plan.RECORD_DIRECTORY: kernel_modules_plan.parse_record,
}


def state_errors(host: Host) -> Iterator[str]:
    """Yield a message for each state file that is damaged, unreadable or from a newer release."""
    in_folders = [
        f"{folder}/{name}"
        for folder in FOLDERS
        for name in host.names(folder)
        if (RECORD.fullmatch(name) if folder == RECORDS else not name.startswith("."))
    ]
    for path in (*FILES, *in_folders):
        try:
            text = host.read(path)
            if text is not None and path in FILES:
                FILES[path](text)
            elif text is not None:
                FOLDERS[path.rpartition("/")[0]](path, text)
        except StepFailed as error:
            yield error.message
