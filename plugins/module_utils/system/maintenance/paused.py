# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""GPU clients, and the state file of those that maintenance has paused. It is written before they stop."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from ...engine.host import Host
from ...engine.state_format import STATE, Fields, StateFile
from ...engine.step import remove

PATH = f"{STATE}/paused.json"

SERVICE = "service"
CONTAINER = "container"
LABEL = "label"
POD = "pod"
HOLD = "hold"
BYSTANDER = "bystander"  # a container that keeps running, and is started again if a reboot ends it
MOUNT = "mount"  # begins the name of such a `Work`

ENABLED = "enabled"  # the setting of a service that a boot would have started
IN_USE = "in use"  # that of a hold which expires, and was not idle when the pause began
GIVES_WAY = "gives way"  # that of an expired hold which was
# A site may declare a workload to be one of these.
SERVER = "server"
JOB = "job"

BY_HAND = "which someone started by hand"
INTERRUPTED = "whose unsaved progress is lost"
AWAITS_WORKLOAD = "which no longer waits for its workload after a reboot"
OF_USER = "which a boot starts only if it is enabled and its user lingers"
NOT_ENABLED = "which is a declared server but is not enabled"
NO_AUTOSTART = "for which libvirt has no autostart"

ENTRY_SHAPE = {
    "kind": str,
    "name": str,
    "id": str,
    "setting": str,
    "was_up": bool,
    "computed": bool,
    "has_failed": bool,
    "is_watched": (bool, None),
    "was_healthy": (bool, None),
    "listened": (bool, None),
    "starts_over": (str, None),
    "owner": (str, None),
}
SHAPE = {
    "playbook": str,
    "boot_id": str,
    "driver": str,
    "devices": [str],
    "entries": [ENTRY_SHAPE],
    "addresses": ([{"container": str, "network": str, "ip": str}], None),
}
IF_REMOVED = (
    "then remove /etc/systemd/system/*.d/bcd-paused.conf, start the paused services and containers, and set the Node's "
    "labels from paused-for-bcd to true"
)
NOTEBOOK_KERNEL = "a notebook's kernel"  # as a client's `job`


class Client(NamedTuple):
    """An item of the fact `clients`. One that neither `pauses` nor has an `obstacle` pauses once the site names it."""

    kind: str
    name: str
    id: str = ""  # of a container or a pod
    pids: Sequence[int] = ()
    containers: Sequence[str] = ()  # the short IDs of those that stop with it
    pauses: bool = False
    obstacle: str = ""  # why it cannot be paused, and what would help
    setting: str = ""  # a container's restart policy, the Node label that pauses a pod, IN_USE or GIVES_WAY
    is_up: bool = True  # it is not in a restart loop
    computes: bool = False
    restarts: bool = False  # a pod that lists the devices only when it starts
    is_outdated: bool = False  # a device plugin that still offers an earlier MIG layout
    is_workload: bool = False  # restart_workloads covers it, and nothing else would pause it
    job: str = ""  # the program in it that a pause would lose
    uses_cuda: bool = False  # also known while nvidia-smi fails
    declared: str = ""  # SERVER or JOB
    may_be_server: bool = False  # its `job` is only a guess, which a declaration would overrule
    owner: str = ""  # the UID of a rootless container's user


class Running(NamedTuple):
    """An item of the fact `containers`: one that runs outside a pod."""

    name: str
    id: str
    starts_at_boot: bool = False
    obstacle: str = ""  # why bcd cannot start it again, as a clause
    job: str = ""  # the program in it that a pause would lose
    scheduler: str = ""  # such as Swarm
    has_invalid_label: bool = False
    declared: str = ""
    starts_over: str = ""  # names a program that may be a job, and that a start of the container would repeat


class Proxy(NamedTuple):
    """An item of the fact `proxies`: a container with nginx or HAProxy."""

    name: str
    peers: Sequence[str]  # the short IDs of the containers on its networks
    has_paused_peer: bool  # from an earlier run


class Work(NamedTuple):
    """An item of the fact `work`: a program with its children, or a mount, which a restart would lose."""

    name: str  # "rsync in container notebook"
    pids: Sequence[int]
    outlasts_pause: bool = False  # only a reboot loses it
    why: str = BY_HAND
    is_in_login: bool = False
    job: str = ""  # the one that it is or is a part of, and that no reboot may end: "container backup"
    evidence: str = ""  # for that job: "process 4242 of user ana uses 100% of a core"
    server: str = ""  # the name that would declare that job a server, if it is only a guess
    is_declared: bool = False
    age: float | None = None  # of a job that cron or a timer has started, in seconds

    def describe(self) -> str:
        """Name the job with its evidence."""
        return f"{self.job} ({self.evidence})" if self.evidence else self.job


class Guest(NamedTuple):
    """An item of the fact `guests`: a running virtual machine."""

    name: str
    pid: int
    lacks_autostart: bool = False  # known only if libvirt defines it


class Entry(NamedTuple):
    """A paused service, container, hold or Node label, a bystander, or a pod that is restarted for new devices."""

    kind: str
    name: str
    id: str = ""
    setting: str = ""  # as in `Client`, or ENABLED, or the boot and the daemon in which a bystander ran
    was_up: bool = True  # if not, it was already failing, and need not stay up
    computed: bool = False
    has_failed: bool = False  # a run has reported that it could not be restored
    is_watched: bool = False  # it was stable, and must be so again
    was_healthy: bool = False
    listened: bool = False  # on a TCP port, which stands in for a health check
    starts_over: str | None = None  # as in `Running`
    owner: str = ""  # as in `Client`

    @property
    def title(self) -> str:
        """Its kind and name, as in a message."""
        return f"{CONTAINER if self.kind == BYSTANDER else self.kind} {self.name}"


class Address(NamedTuple):
    """An address that a proxy may have resolved a container's name to."""

    container: str
    network: str
    ip: str


class Pause(NamedTuple):
    """`boot_id`, the version of the `driver` and the UUIDs of the `devices` are from the start of the pause."""

    playbook: str = ""
    boot_id: str = ""
    driver: str = ""
    devices: tuple[str, ...] = ()
    entries: tuple[Entry, ...] = ()
    addresses: tuple[Address, ...] = ()  # on the networks of the paused containers

    def of_kind(self, kind: str) -> list[Entry]:
        """Return the entries of one kind."""
        return [entry for entry in self.entries if entry.kind == kind]

    def names(self) -> list[str]:
        """Return the entries as messages name them."""
        return list(dict.fromkeys(entry.title for entry in self.entries))  # a boot may have created a container again


def advise_drain(scheduler: str) -> str:
    """Return the obstacle of a container that belongs to another scheduler."""
    return (
        f"Only {scheduler} may stop and start its tasks. Drain the host in bcd_maintenance_drain_tasks, and return it "
        "in bcd_maintenance_resume_tasks."
    )


def _decode(fields: Fields) -> Pause:
    entries = tuple(Entry(**{key: entry[key] for key in Entry._fields if key in entry}) for entry in fields["entries"])
    addresses = tuple(Address(it["container"], it["network"], it["ip"]) for it in fields.get("addresses") or ())
    return Pause(fields["playbook"], fields["boot_id"], fields["driver"], tuple(fields["devices"]), entries, addresses)


def _encode(pause: Pause) -> Fields:
    return {
        **pause._asdict(),
        "entries": [entry._asdict() for entry in pause.entries],
        "addresses": [address._asdict() for address in pause.addresses],
    }


FILE = StateFile(PATH, shape=SHAPE, decode=_decode, encode=_encode, if_lost=IF_REMOVED)


def read_pause(host: Host) -> Pause:
    """Return the pause, which has no entries if there is none. Raises StepFailed."""
    return FILE.read(host) or Pause()


def save_pause(host: Host, pause: Pause) -> None:
    """Write the file, or remove it if nothing is paused. Raises StepFailed."""
    if pause.entries:
        host.apply(FILE.write_step(pause, "Record the paused GPU clients"))
    else:
        host.apply(remove(PATH, "Record that no GPU client is paused"))
