# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What maintenance means for a new hold, and which clients cannot start without one that was released."""

from __future__ import annotations

import re
from collections.abc import Iterable
from contextlib import suppress

from ..engine.host import Host
from ..engine.lease import read_lease
from ..errors import BcdError
from ..nvidia.claims import KIND, read_holds
from ..nvidia.gpu import is_atom
from ..system.docker import read_containers
from ..system.kubernetes import cordon
from ..system.maintenance import kept_drain, patch_record
from ..system.maintenance.paused import CONTAINER, SERVICE, Entry, read_pause
from ..system.maintenance.rollout_record import FAILED, MID_CHANGE, ROLLING_BACK, read_record
from ..system.maintenance.state import RESET
from ..system.maintenance.unverified import Unverified, read_unverified
from ..system.slurm.model import MAINTENANCE
from ..system.slurm.probe import find_clients, read_node
from ..system.systemd.model import property_query
from .state import Outage

CDI_NAME = re.compile(rf"{re.escape(KIND)}=([\w-]+)")


def read_outage(host: Host) -> Outage:
    """Return why the host takes no new hold. Raises StepFailed."""
    is_leased = read_lease(host) is not None
    rollout = read_record(host)
    if rollout and rollout.phase in (FAILED, ROLLING_BACK):
        outage = Outage(failure=f"a failed rollout took this host out of service: {rollout.reason}")
    else:
        outage = Outage(work=_work_in_progress(host, is_leased))
    if is_leased or not (outage.failure or outage.work):
        return outage
    return outage._replace(awaited=_awaited_devices(host))


def _work_in_progress(host: Host, is_leased: bool) -> str:
    """A run leases all its hosts from start to end, and a reboot records its work only after the drain."""
    if record := read_unverified(host):
        has_ended = not is_leased and _has_ended_at_sick_gpu(host, record)
        return "" if record.get("takes_holds") or has_ended else record["playbook"]
    if drain := kept_drain.FILE.read(host):
        return drain.playbook
    return "maintenance" if is_leased and _is_drained(host) else ""


def _has_ended_at_sick_gpu(host: Host, record: Unverified) -> bool:
    """Return whether a GPU has outlasted its repair. Until someone mends it, the others may work."""
    from ..health.assessment import assess

    if not record.get("failed_at_gpu"):
        return False
    has_repaired = record["playbook"] == RESET or record["boot_id"] != host.boot_id()
    rollout = read_record(host)
    if not has_repaired or record.get("is_degraded") or (rollout and rollout.phase in MID_CHANGE) or _is_drained(host):
        return False
    return patch_record.read_record(host).attempt.phase != patch_record.PATCHING and bool(assess(host).to_repair)


def _is_drained(host: Host) -> bool:
    if host.exists(cordon.RECORD):
        return True
    with suppress(BcdError):  # the tenants report it
        node = read_node(host, find_clients(host))
        return node is not None and MAINTENANCE in node.purposes
    return False


def _awaited_devices(host: Host) -> frozenset[str]:
    """Return the devices whose users have to run again before the host can return to service."""
    devices = {device for entry in read_pause(host).entries for device in missing_devices(host, entry)}
    for container in read_containers(host):
        if container.restart_policy != "no":
            devices.update(unheld_devices(host, container.devices))
    return frozenset(devices)


def unheld_devices(host: Host, texts: Iterable[str]) -> list[str]:
    """Return the atoms and the holds that the texts request by a CDI name, and that are not held."""
    named = {name for text in texts for name in CDI_NAME.findall(text)}
    if not named:
        return []
    requested = {name.replace("_", "/") if is_atom(name) else name for name in named}
    return sorted(requested.difference(*((hold.allocation, *hold.devices) for hold in read_holds(host))))


def missing_devices(host: Host, entry: Entry) -> list[str]:
    """Return what a paused client requests, and no hold has. A service names it in its command or in its error."""
    texts: list[str] = []
    with suppress(BcdError):
        if entry.kind == CONTAINER:
            texts += [name for it in read_containers(host) if it.name == entry.name for name in it.devices]
        elif entry.kind == SERVICE and host.which("journalctl"):
            texts.append(host.ask(property_query(entry.name, "ExecStart")).out)
            texts.append(host.ask(("journalctl", f"--unit={entry.name}", "--lines=30", "--output=cat")).out)
    return unheld_devices(host, texts)
