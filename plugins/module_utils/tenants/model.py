# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A tenant: someone who has reserved or uses a part of this host."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from enum import Enum
from typing import Any, NamedTuple

from ..formats.pci_address import normalize_pci_address
from ..formats.text import join_first
from ..nvidia.gpu import Gpu, is_atom, is_slot, parent_gpu


class Kind(Enum):
    """The kinds of tenants. The values are public, in the fact `tenants`."""

    # Reservations, which last while nothing runs
    HOLD = "hold"
    KUBERNETES_HOLD = "kubernetes_hold"
    RELEASE = "release"  # a withdrawn Kubernetes hold that waits for its pods
    SLURM = "slurm"  # the GPUs that slurm_gres wrote into gres.conf
    VFIO = "vfio"  # a GPU that is on vfio-pci, will be after a boot, or is assigned to a virtual machine
    PLUGIN = "plugin"  # the GPUs that another vendor's device plugin offers to pods
    SITE_SLURM = "site_slurm"  # the GPUs of an idle node whose gres.conf the site wrote
    # Running work
    SLURM_JOB = "slurm_job"  # also a node in service that could start one on Slurm's reservation at any moment
    GUEST = "guest"  # a running virtual machine with a GPU
    POD = "pod"  # it was given a GPU, or computes on one
    INIT_POD = "init_pod"  # a pod that shares a device with its init container, which a starting kubelet rejects
    CONTAINER = "container"  # a Docker container that would stop with its daemon
    GPU_CONTAINER = "gpu_container"  # a container that was given a GPU, even an idle one
    PROCESS = "process"  # it computes on a GPU
    UNLISTED = "unlisted"  # the processes of a GPU that nvidia-smi cannot list
    # Programs that have a GPU open without computing on it
    CLIENT_POD = "client_pod"
    CLIENT = "client"  # such as an X server or the MPS server
    SERVICE = "service"  # NVIDIA's daemons and monitors


UNKNOWN = "(unknown)"  # the name of a tenant that stands for a source
KUBELET = "kubelet"  # the program of such a tenant, if the source is one of the kubelet's records
HOLDS = (Kind.HOLD, Kind.KUBERNETES_HOLD, Kind.RELEASE)
RESTART_DOCKER_ADVICE = "Run systemctl restart docker when it suits you"
# Display servers, compositors, login screens, and the helpers that an idle desktop starts
DESKTOP = re.compile(
    r"X|Xorg(\.bin)?|Xwayland|gnome-(shell|session.*|remote-de.*|initial-s.*)|gsd-.*|gjs(-console)?|mutter.*|kwin.*"
    r"|plasmashell|ksmserver|kded\d|kaccess|kscreenlocker.*|polkit-.*|org_kde_.*|xfwm4|cinnamon|marco|picom|sway|weston"
    r"|Hyprland|cosmic-comp|.*-greeter.*|xdg-desktop-por.*|snapd-desktop-i.*"
)
# The descriptions that several tenants can share: the pattern of one, and the clause for all their names.
PLURALS = (
    (r"container (.+) has a GPU", "containers {} have a GPU"),
    (r"Docker container (.+) would stop without live-restore", "Docker containers {} would stop without live-restore"),
    (r"process (.+) is running on \S+", "processes {} are running on a GPU"),
    (r"process (.+) has /dev/nvidia\S+ open", "processes {} have a GPU open"),
)
NO_JOB = "no job"  # the name of a SLURM_JOB tenant whose node is in service but idle


class Tenant(NamedTuple):
    """One tenant, or with `unreadable` all those of a source that cannot be read.

    `devices` are atom ids, GPU instances ("<gpu>/gi3") or PCI addresses. None means unknown, so it may have any GPU.
    """

    kind: Kind
    name: str  # "team_a", "default/train-0", "4242 (python3)"
    devices: tuple[str, ...] | None
    description: str  # a clause for messages
    unreadable: bool = False
    pid: int = 0
    program: str = ""
    pod: str = ""  # the UID of the pod that it is, or runs in, if known
    resource: str = ""  # under which the kubelet gave a pod the devices; "" for a claim or an open device node
    is_paused: bool = (
        False  # a hold that maintenance keeps, or one for pods under bcd's cordon; read only where it matters
    )
    renders: bool = False  # a client that uses OpenGL or Vulkan, and is no part of the desktop
    # Read only for the fact `tenants`
    service: str = ""  # the system service that it runs in
    container: str = ""  # the name or ID of its container, outside Kubernetes
    is_permanent: bool = False  # it outlasts a drain, and returns after a boot

    def has_any(self, devices: Iterable[str]) -> bool:
        """Return whether the tenant has, or may have, a part of one of the devices."""
        return any(self.devices is None or any(overlaps(own, device) for own in self.devices) for device in devices)

    def facts(self) -> dict[str, Any]:
        """Return the tenant as an item of the fact `tenants`."""
        return {
            "kind": self.kind.value,
            "name": self.name,
            "devices": None if self.devices is None else list(self.devices),
            "description": self.description,
            "unreadable": self.unreadable,
            "pod": self.pod or None,
            "program": self.program or None,
            "pid": self.pid or None,
            "renders": self.renders,
            "service": self.service or None,
            "container": self.container or None,
            "permanent": self.is_permanent,
        }


def from_facts(item: Mapping[str, Any]) -> Tenant:
    """Return the tenant that `Tenant.facts` describes."""
    devices = None if item["devices"] is None else tuple(item["devices"])
    fields = (Kind(str(item["kind"])), item["name"], devices, item["description"], item["unreadable"])
    return Tenant(
        *fields,
        pod=item["pod"] or "",
        program=item.get("program") or "",
        pid=item.get("pid") or 0,
        renders=bool(item.get("renders")),
        service=item.get("service") or "",
        container=item.get("container") or "",
        is_permanent=bool(item.get("permanent")),
    )


def unreadable(kind: Kind, subject: str, error: str, devices: tuple[str, ...] | None = None) -> Tenant:
    """Return the tenant that stands for a source that cannot be read."""
    return Tenant(kind, UNKNOWN, devices, f"{subject} cannot be determined ({error.removesuffix('.')})", True)


def is_desktop(program: str) -> bool:
    """Return whether the program runs on a desktop that nobody uses."""
    return DESKTOP.fullmatch(program) is not None


def has_hold(tenants: Iterable[Tenant]) -> bool:
    """Return whether one of the tenants is a hold that has not been released."""
    return any(tenant.kind in (Kind.HOLD, Kind.KUBERNETES_HOLD) and not tenant.unreadable for tenant in tenants)


def overlaps(one: str, other: str) -> bool:
    """Return whether two devices share silicon. Only different MIG devices, or different slots, of a GPU are apart."""
    gpus = [parent_gpu(device) for device in (one, other)]
    if None in gpus:  # a MIG UUID that could not be placed
        return True
    first, second = (normalize_pci_address(str(gpu)) or str(gpu).lower() for gpu in gpus)
    if first != second:
        return False
    shorter, longer = sorted((f"{part_of(one)}/", f"{part_of(other)}/"), key=len)
    return shorter == "/" or longer.startswith(shorter) or is_slot(one) != is_slot(other)


def overlaps_any(device: str, others: Iterable[str]) -> bool:
    """Return whether the device shares silicon with one of the others."""
    return any(overlaps(device, other) for other in others)


def part_of(device: str) -> str:
    """Return "gi1/ci0" or "s3", or "" for a whole GPU and for a MIG UUID of the old form."""
    return "" if device.startswith("MIG-") else device.partition("/")[2]


def ids_of(gpu: Gpu) -> tuple[str, ...]:
    """Return the ids under which tenants may have a whole GPU."""
    return tuple(filter(None, (gpu.uuid, gpu.pci)))


def describe(tenants: Iterable[Tenant], limit: int = 10) -> str:
    """Describe the first tenants, with one clause for those that are alike, and count the rest. Return "" for none."""
    first: dict[object, str] = {}
    for tenant in tenants:  # a process may be several tenants
        first.setdefault(tenant.pid or tenant.description, tenant.description)
    alike: dict[str, dict[str, str]] = {}
    for description in first.values():
        plural, name = _split_description(description)
        alike.setdefault(plural, {})[name] = description
    clauses: list[str] = []
    for plural, by_name in alike.items():
        clauses += [plural.format(join_first(by_name, limit))] if len(by_name) > 1 else by_name.values()
    return join_first(clauses, limit, "; ")


def _split_description(description: str) -> tuple[str, str]:
    """Return the clause for several such tenants, and this one's name. Without a plural, both are the description."""
    for pattern, plural in PLURALS:
        if match := re.fullmatch(pattern, description):
            return plural, match[1]
    return description, description


def possible_ids(gpu: Gpu, gpus: Iterable[Gpu], tenants: Iterable[Tenant]) -> tuple[str, ...]:
    """Like `ids_of`, for one of the bus's GPUs. Without a UUID, it may be any GPU that is not found elsewhere."""
    if gpu.uuid or gpu.index < 0:
        return ids_of(gpu)
    found = {other.uuid.lower() for other in gpus}
    named = (device for tenant in tenants for device in tenant.devices or () if is_atom(device))
    return (gpu.pci, *(device for device in named if (parent_gpu(device) or "?").lower() not in found))
