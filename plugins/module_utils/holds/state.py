# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The observed state of a host's devices and holds, from which `plan` works."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, NamedTuple

from ..engine.outcome import Condition
from ..health.record import Finding
from ..nvidia.cdi.spec import DeviceNumbers
from ..nvidia.gpu import Card, Gpu
from ..tenants.guests import PassedGpu
from ..tenants.model import Tenant
from ..tenants.qemu import Domain
from .assignment import HOLD, Device, Limits, PlannedChange

if TYPE_CHECKING:
    from ..nvidia.mig.layout_syntax import Layout

BINDING = "binding"
BOUND = "bound"  # a hold becomes bound after its AllocationBound event is journaled

# Step groups. The space keeps them distinct from allocation ids.
RELEASES = "Kubernetes releases"
SLICES = "leftover slices"
EDIT = "edit of"  # and the allocation


class Expiry(NamedTuple):
    """How long a task's hold waits for its workload: for `seconds` from `start`, and only in that boot."""

    seconds: int
    start: int
    boot_id: str

    def seconds_left(self, time: int, boot_id: str) -> int:
        """Return 0 once the wait has ended."""
        return max(0, self.start + self.seconds - time) if boot_id == self.boot_id else 0


class Offer(NamedTuple):
    """A whole GPU, MIG device or slot that the host has. One with `error` stands for a GPU that does not respond."""

    id: str
    device_class: str
    gpu: str
    pci: str = ""
    profile: str = ""
    error: str = ""


class Held(NamedTuple):
    """An existing hold, read from its state file or, failing that, from its CDI spec.

    `since` is its creation time (Unix), which distinguishes it from an earlier hold of the same name. `error` is set
    if neither file is usable, and the hold then claims every GPU. The texts are None for missing files.
    `damaged_files` lists the files that are unreadable, damaged, not regular, or have the wrong mode or owner.
    """

    allocation: str
    devices: tuple[Device, ...] = ()
    binding: str = HOLD
    reservation: str = ""
    generation: int = 0
    limits: Limits | None = None
    env: tuple[str, ...] = ()
    since: int = 0
    state: str = BOUND
    record_text: str | None = None
    spec_text: str | None = None
    env_text: str | None = None
    error: str = ""
    damaged_files: tuple[str, ...] = ()
    damaged_text: str | None = None  # the text of a damaged state file, until a copy of it exists
    expiry: Expiry | None = None

    def has_expired(self, time: int, boot_id: str) -> bool:
        """Return whether the hold gives way if it is idle."""
        return self.expiry is not None and not self.expiry.seconds_left(time, boot_id)


class Vendor(NamedTuple):
    """One of NVIDIA's CDI specs on this host. If it is invalid, `spec` is None and `error` gives the reason.

    `gone` lists the paths that it names and the host lacks. `modes` has the host's mode of each node without a
    fileMode.
    """

    path: str
    spec: Mapping[str, Any] | None
    error: str = ""
    gone: tuple[str, ...] = ()
    modes: Mapping[str, int] = {}


class Slice(NamedTuple):
    """A hold's slice as systemd and the kernel report it. `files` has its cgroup files; None for a missing one."""

    active: bool = False
    populated: bool = False
    files: Mapping[str, str | None] = {}  # "memory.max" -> "4294967296"
    drop_ins: bool = False  # systemd has runtime properties for it


class Release(NamedTuple):
    """A Kubernetes release that waits for its pods, as recorded in releasing.json."""

    allocation: str
    devices: tuple[Device, ...]
    generation: int
    since: int  # when the hold was created
    asked: int  # when the release was requested, in Unix time


class Pool(NamedTuple):
    """The free huge pages of one size: host-wide, excluding reserved pages, and per NUMA node."""

    kib: int
    free: int
    nodes: Mapping[int, int] = {}


class Memory(NamedTuple):
    """The host's MemTotal and Hugetlb in bytes, and its huge page pools."""

    total: int
    hugetlb: int
    pools: tuple[Pool, ...] = ()


class Event(NamedTuple):
    """A journaled event. `body` is canonical JSON, and `signature` (base64) is set once it is signed.

    `sequence` orders the journal. An event whose file is unreadable has only `id` and `error`.
    """

    id: str
    type: str = ""  # "AllocationBound", "AllocationReleased", "AllocationFailed", "node.condition.changed"
    allocation: str = ""  # or the type of the condition
    generation: int = 0
    body: str = ""
    signature: str = ""
    key_id: str = ""
    acknowledged: bool = False  # kept while still relevant, so that a failure is reported once per generation
    sequence: int = 0
    error: str = ""


class Outage(NamedTuple):
    """Why maintenance keeps new holds off the host."""

    failure: str = ""  # of a rollout
    work: str = ""  # what is unfinished, such as "reboot"
    awaited: frozenset[str] = frozenset()  # the atoms and holds that may be bound regardless: a retry needs them


class Awaited(NamedTuple):
    """What unfinished units will provide to new holds."""

    partitioned: frozenset[str] = frozenset()  # the GPUs that get new MIG devices
    vacated: frozenset[str] = frozenset()  # the GPUs that get another layout, and whose last holds are leaving
    returning: tuple[Gpu, ...] = ()  # from vfio-pci
    short_of_pages: frozenset[str] = frozenset()  # the allocations that fit into a huge page pool that is to grow
    layouts: Mapping[str, Layout] = {}  # by GPU: those that are still to be applied, as far as they are known


class EnvAccess(NamedTuple):
    """The ID of the group that may read private env files, and by allocation the one that each file has."""

    gid: str = "0"
    current: Mapping[str, str] = {}


class State(NamedTuple):
    """The result of one probe. `cards`, `memory` and `pods` may be Unknown values, which raise when used."""

    root: bool = True
    time: int = 0  # Unix, seconds
    boot_id: str = ""
    cards: tuple[Card, ...] = ()
    offers: tuple[Offer, ...] = ()  # read only for an assignment with `count`, or with an id that the host lacks
    nodes: Mapping[str, int | None] = {}  # each GPU's NUMA node; read only for a choice
    earlier: Mapping[str, tuple[Device, ...]] = {}  # by allocation: its devices at the start of the pass
    wsl: bool = False
    vendors: tuple[Vendor, ...] = ()
    numbers: DeviceNumbers = DeviceNumbers()
    runtimes: Mapping[str, tuple[int, ...]] = {}  # the release of each installed container runtime that reports one
    docker_obstacle: str = ""  # why Docker could not use a hold; read only for a new one
    has_other_runtime: bool = False
    cdi_only: bool = False  # without NVIDIA's spec, a hold would give its containers no GPU
    mps: bool = False  # the managed bcd-mps.service is installed
    mps_pipe: bool = False  # its daemon has created the control pipe
    held: Mapping[str, Held] = {}  # by allocation
    names: Mapping[str, str] = {}  # by allocation: the file of its CDI name, or "" if that is damaged
    env_access: EnvAccess = EnvAccess()  # read only if a hold has an `env`
    users: Mapping[str, str] = {}  # by allocation: the running work of a hold that is to be released or edited, or ""
    uses: Mapping[str, str] = {}  # by allocation: why a plain hold that is in the way is not idle, or ""
    slices: Mapping[str, Slice] = {}  # every hold slice, by allocation
    # By path: cgroup.controllers of the root, and cgroup.subtree_control of it, bcd.slice and bcd-alloc.slice.
    controllers: Mapping[str, str] = {}
    memory: Memory | None = None  # None: it could not be read, or no new hold needs it
    memory_error: str = ""  # the read error
    domains: tuple[Domain, ...] = ()
    vfio: frozenset[str] = frozenset()  # PCI addresses of the GPUs that are bound to vfio-pci
    taken: tuple[Gpu, ...] = ()  # by the vfio unit, now or at the next boot
    passed: tuple[PassedGpu, ...] = ()
    tenants: tuple[Tenant, ...] = ()  # except the holds; read only for a new hold
    releases: tuple[Release, ...] = ()
    releasing_specs: tuple[str, ...] = ()  # the allocations whose CDI spec is kept for their remaining pods
    releases_error: str = ""  # why releasing.json is unreadable
    releases_text: str | None = None  # the text of an unparsable releasing.json
    lost_releases: bool = False  # the marker of lost releases exists
    pods: Mapping[str, str] = {}  # the users of each device of a pending release; "" if it is free
    unknown_users: str = ""  # while the marker exists: a pod's GPU use outside the known allocations
    events: tuple[Event, ...] = ()  # the journal
    counted: int | None = None  # set if `events` has only those of the current holds; see `events.STRIDE`
    findings: tuple[Finding, ...] = ()  # those that keep new holds off a GPU
    outage: Outage = Outage()
    plugin_conditions: tuple[Condition, ...] = ()  # those of the running device plugin
    planned: tuple[PlannedChange, ...] = ()  # only in check mode
    awaited: Awaited = Awaited()
