# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the work that only bcd can finish, and say how to end it."""

from __future__ import annotations

from collections.abc import Iterator

from ...converge import reset_record
from ...converge.maintenance_status import read_rollout
from ...engine.host import Host
from ...engine.lease import read_lease
from ...engine.state_files import FOLLOW_UPS
from ...formats.playbook_commands import COMMAND
from ...formats.text import join_first
from ...nvidia.claims import read_holds, read_pending_releases
from ...operations.slurm_gres import record as gres_record
from ...system.kubernetes import cordon, dra, health_cordon
from ...system.kubernetes.kubelet import find_kubelet
from ...system.slurm import drain
from ...system.slurm.model import HEALTH, MAINTENANCE
from ...system.systemd.model import DAEMON_RELOAD
from ...tenants.pods import OWN_PLUGIN

MAX_NAMED = 5
SICK = (
    f"The health check has taken the host out of service. Run {COMMAND}health, and do what it says. To give up on "
    "the findings, add the extra variable bcd_health_clear=all."
)


def find_obstacle(host: Host) -> str:
    """Return the first reason why bcd has to stay, or "". Raises BcdError if a record or a scheduler is unreadable."""
    return next(_obstacles(host), "")


def _obstacles(host: Host) -> Iterator[str]:
    if lease := read_lease(host):
        yield f"Maintenance is running ({lease.holder}). Wait for that run."
    if status := read_rollout(host):
        yield status["message"]
    if held := [hold.allocation for hold in read_holds(host)]:
        yield (
            f"The host has holds: {join_first(held, MAX_NAMED)}. End their workloads. If the host gets NodeSpecs or "
            "signed specs, send one with an empty list of devices. Otherwise release the holds with "
            f'{COMMAND}converge -e \'{{"bcd_devices_assignments": [], "bcd_devices_exclusive": true}}\''
        )
    if releasing := [hold.allocation for hold in read_pending_releases(host)]:
        yield f"Pods may still use {join_first(releasing, MAX_NAMED)}. Delete them, then run {COMMAND}converge."
    if host.exists(OWN_PLUGIN) and (kubelet := find_kubelet(host)) and dra.has_claims(host, kubelet):
        yield f"Pods have claims of {dra.DRIVER}, and could not end without the device plugin. Delete them first."
    yield from _interrupted_passes(host)
    yield from _outages(host)


def _interrupted_passes(host: Host) -> Iterator[str]:
    pending = (FOLLOW_UPS.read(host) or {}).get("units", {})
    if units := [unit for unit, names in pending.items() if set(names) - {DAEMON_RELOAD}]:  # any boot reloads
        yield f"A change of {', '.join(units)} is unfinished. Run {COMMAND}converge, and do what it says."
    if reset_record.read_record(host).gpus:
        yield "A GPU's settings have yet to be restored after its reset. Run the module gpu_reset again."
    gres = gres_record.read_record(host)
    if gres and gres.stopped:
        yield "slurmd is stopped for a change of gres.conf. Run the module slurm_gres again."


def _outages(host: Host) -> Iterator[str]:
    """Nobody else would lift bcd's cordon or drain."""
    if host.exists(cordon.RECORD) or host.exists(cordon.HEALTH_RECORD):
        state = cordon.probe(host, None)
        if cordon.cordoned_by(state.node, state.record) == cordon.US:
            yield f"bcd has cordoned the Node. Run {COMMAND}reboot -e bcd_reboot_if_needed=true."
        if health_cordon.is_cordoned(state):
            yield SICK
    node = drain.probe(host).node
    if node and HEALTH in node.purposes:
        yield SICK
    if node and MAINTENANCE in node.purposes:
        yield f"bcd has drained the node. Run {COMMAND}reboot -e bcd_reboot_if_needed=true."
    if node and node.purposes:
        yield f"The node is drained with the reason '{node.reason}'. Run {COMMAND}converge, and do what it says."
