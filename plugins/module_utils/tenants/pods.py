# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Pods as tenants, whichever plugin or DRA driver gave them a GPU.

Four incomplete sources are combined. The kubelet's API omits ordinary init containers and is empty after a restart.
Its two checkpoints cover those cases, but keep stale entries. Open device nodes reveal running containers only.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from typing import TypeVar

from ..engine.host import Host
from ..errors import BcdError, NotKnownYet, StepFailed
from ..formats.pci_address import normalize_pci_address
from ..nvidia.clients import is_service_program
from ..nvidia.gpu_operator import DEVICE_PLUGIN
from ..nvidia.pod_resources import DeviceUse
from ..nvidia.pods import (
    NVIDIA_DRA,
    device_key,
    nvidia_plugin_sockets,
    query_kubelet,
    read_allocated,
    read_checkpoints,
    read_registered,
)
from ..system.kubernetes import probe as kubernetes
from ..system.kubernetes.kubelet import (
    Kubelet,
    find_kubelet,
    has_cgroup,
    is_stopped,
    is_uninstalled,
    override_hint,
    pod_cgroups,
)
from ..system.kubernetes.model import DOMAIN
from ..system.kubernetes.node import Pod
from ..system.systemd.boot import starts_at_boot
from .activity import may_use_cuda
from .model import KUBELET, Kind, Tenant, overlaps_any, unreadable
from .processes import MPS_PROGRAM
from .survey import UVM_NODE, Opener, Survey
from .table import Action

T = TypeVar("T")

PODS = "the pods that use GPUs"
KEY = re.compile(r"gpu-(.+?)(?:-(gi\d+)-(ci\d+)|-(s\d+))?")
# The plugins of GPU sharing schedulers number a GPU's shares, and choose the real GPU elsewhere.
SHARE = re.compile(r"gpu-[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}(?!-gi\d+-ci\d+$|-s\d+$)-.+")
DRA_DEVICE = re.compile(r"gpu-(\d+)(-mig-.+)?")  # NVIDIA's DRA driver names GPUs by minor number
ALL_GPUS = "nvidia.com/gpu=all"  # a CDI name
GPU_RESOURCE = re.compile(r"nvidia\.com/(gpu|mig-).*")
OWN_PLUGIN = "/etc/systemd/system/bcd-device-plugin.service"
REMOVE_PLUGIN = (
    "remove it from this node and give the kubelet five minutes to forget it, or stop and disable the kubelet"
)


def pods(survey: Survey) -> Iterator[Tenant]:
    """Yield a tenant for each pod and resource name, and one for each source that cannot be read."""
    host = survey.host
    errors = []
    kubelet = find_kubelet(host)
    if kubelet is None or (survey.action not in (Action.OFFER, Action.FINISH_RELEASE) and _is_gone(host, kubelet)):
        return

    def read(source: Callable[[], Sequence[T]], program: str = "") -> Sequence[T]:
        try:
            return source()
        except StepFailed as error:
            if getattr(error, "denied", False) and host.uid() != 0:  # only root can tell
                raise
            errors.append(unreadable(Kind.POD, PODS, error.message)._replace(program=program))
            return ()

    checkpointed = read(lambda: _live_uses(host, kubelet), KUBELET)
    listed = read(lambda: query_kubelet(host, kubelet), KUBELET) if _should_answer(survey, kubelet) else ()
    allocated = read(lambda: read_allocated(host, kubelet)) if survey.action is Action.FINISH_RELEASE else ()
    uses = [use for use in (*listed, *checkpointed, *allocated) if _devices(survey, use) != ()]
    assigned = _by_pod(survey, _running(host, kubelet, uses))
    yield from assigned
    yield from read(lambda: list(_pod_processes(survey, assigned)))
    yield from errors


def arriving_pods(tenants: Sequence[Tenant], is_cordoned: Callable[[], bool]) -> tuple[Tenant, ...]:
    """Return a tenant for the pods that NVIDIA's device plugin admits until the Node is cordoned.

    The plugin keeps the old driver loaded and its GPUs healthy, so each such pod would fail on the new libraries.
    """
    if not any(tenant.program.startswith(DEVICE_PLUGIN.program) for tenant in tenants) or is_cordoned():
        return ()
    description = "NVIDIA's device plugin gives the GPUs to new pods until the Node is cordoned"
    return (Tenant(Kind.POD, "new pods", None, description),)


def is_node_cordoned(host: Host) -> bool:
    """Return whether the API server says so."""
    with suppress(BcdError):
        member = kubernetes.read_cluster(host, find_kubelet(host))
        node = kubernetes.own_node(host, member) if member else None
        return bool(node and node.unschedulable)
    return False


def init_pods(survey: Survey) -> Iterator[Tenant]:
    """Yield the pods in which two containers have the same device, as only an init container and a later one can."""
    kubelet = find_kubelet(survey.host)
    if kubelet is None:
        return
    counts = Counter(use for use in _live_uses(survey.host, kubelet) if not use.driver)
    shared = _running(survey.host, kubelet, [use for use, count in counts.items() if count > 1])
    for name, uid in dict.fromkeys((use.pod, use.uid) for use in shared):
        description = f"pod {name} shares a device with its init container, so a starting kubelet would end it"
        yield Tenant(Kind.INIT_POD, name, (), description, pod=uid)


def plugins(survey: Survey) -> Iterator[Tenant]:
    """Yield a tenant for each resource name under which the kubelet has healthy GPUs from another plugin than bcd's."""
    host = survey.host
    kubelet = find_kubelet(host)
    if kubelet is None or _is_gone(host, kubelet) or _is_retired(host, kubelet):
        return
    sockets = nvidia_plugin_sockets(host)
    own = () if sockets else re.findall(r"-resource=(\S+)", host.read(OWN_PLUGIN) or "")
    offered = {
        resource: _union([_devices(survey, DeviceUse((name,), "", resource=resource)) for name in ids])
        for resource, ids in read_registered(host).items()
        if not (resource.startswith(DOMAIN) or resource in own)
    }
    offered = {resource: devices for resource, devices in offered.items() if devices != ()}
    for resource, devices in offered.items():
        description = f"another device plugin offers the GPU to pods as {resource} ({REMOVE_PLUGIN})"
        yield Tenant(Kind.PLUGIN, resource, devices, description)
    if offered:
        return
    for socket in sockets:  # a kubelet that starts forgets the devices until the plugin registers
        yield Tenant(Kind.PLUGIN, socket, None, f"NVIDIA's device plugin listens on {socket} ({REMOVE_PLUGIN})")


def _is_retired(host: Host, kubelet: Kubelet) -> bool:
    """A stopped kubelet never updates its checkpoint, which matters only if it will start again."""
    return is_stopped(host, kubelet) and not any(starts_at_boot(host, name) for name in kubelet.services)


def _union(found: Sequence[tuple[str, ...] | None]) -> tuple[str, ...] | None:
    return None if None in found else tuple(dict.fromkeys(device for some in found for device in some or ()))


def _live_uses(host: Host, kubelet: Kubelet) -> list[DeviceUse]:
    checkpointed = read_checkpoints(host, kubelet)
    live = frozenset(host.names(kubelet.pods_dir))  # read second: a pod is checkpointed before it has a directory
    if not (live or kubelet.pid) and pod_cgroups(host):
        raise StepFailed(f"pods run, but {kubelet.pods_dir} has none: set {override_hint('root_dir')}")
    return [use for use in checkpointed if use.uid in live]


def _is_gone(host: Host, kubelet: Kubelet) -> bool:
    """A kubelet in a container has no process or service here, but it responds."""
    if not is_uninstalled(host, kubelet):
        return False
    try:
        query_kubelet(host, kubelet)
    except StepFailed as error:
        return not getattr(error, "denied", False)
    return False


def _should_answer(survey: Survey, kubelet: Kubelet) -> bool:
    """Return whether to query the kubelet. Its checkpoints suffice while it is stopped or has started no pod yet.

    The device plugin must serve before the kubelet does. A release is never urgent, and always waits for an answer.
    """
    host = survey.host
    if survey.action in (Action.OFFER, Action.FINISH_RELEASE):
        return survey.action is Action.FINISH_RELEASE
    if kubelet.pid:  # while it starts, the socket may be that of its last run
        return bool(pod_cgroups(host))
    return not is_stopped(host, kubelet) and (host.exists(kubelet.pod_resources_socket) or bool(pod_cgroups(host)))


def _running(host: Host, kubelet: Kubelet, uses: list[DeviceUse]) -> list[DeviceUse]:
    """Drop the uses of pods that have ended or are gone, and give the others both a name and a UID where possible.

    A finished pod's checkpoint entry and directory last as long as its Pod object, and before Kubernetes 1.34 the
    kubelet also lists it. A deleted pod's last longer still. If the API server does not respond, every pod counts.
    """
    if not uses:
        return []
    objects = _read_pod_objects(host, kubelet)
    identities = _join_identities(uses)
    running = []
    for use in uses:
        key = use.uid or use.pod
        pod = objects.get(key) if objects else None
        if pod is None:
            if use.uid and objects is not None and _is_deleted(host, use.uid, objects.values()):
                continue
            name, uid = identities.get(key, (use.pod, use.uid))
            running.append(use._replace(pod=name, uid=uid))
        elif not pod.is_terminal:
            running.append(use._replace(pod=pod.name, uid=pod.uid))
    return running


def _is_deleted(host: Host, uid: str, objects: Iterable[Pod]) -> bool:
    """A static pod's object has another UID, and a pod that was deleted by force runs on without one."""
    return all(pod.static_uid != uid for pod in objects) and not has_cgroup(host, uid)


def _read_pod_objects(host: Host, kubelet: Kubelet) -> dict[str, Pod] | None:
    """Return the Node's pods by UID and by name, or None if the API server does not respond."""
    try:
        member = kubernetes.read_cluster(host, kubelet)
        if member is None:
            return None
        objects = kubernetes.pods(host, member)
    except (BcdError, NotKnownYet):
        return None
    return {key: pod for pod in objects for key in (pod.uid, pod.name)}


def _join_identities(uses: list[DeviceUse]) -> dict[str, tuple[str, str]]:
    """Return each pod's name and UID, by either.

    The kubelet's API has only names and its checkpoints only UIDs, but an id that one pod alone has in each joins them.
    """
    users: dict[tuple[str, ...], set[tuple[str, str]]] = {}
    for use in uses:
        users.setdefault(use.names[:1], set()).add((use.uid, use.pod))
    identities: dict[str, tuple[str, str]] = {}
    for pair in users.values():
        if len(pair) != 2:
            continue
        (listed_uid, name), (uid, _name) = sorted(pair)
        if uid and not listed_uid:
            identities[name] = identities[uid] = (name, uid)
    return identities


def _by_pod(survey: Survey, uses: list[DeviceUse]) -> list[Tenant]:
    grouped: dict[tuple[str, str, str], list[tuple[str, ...] | None]] = {}
    for use in uses:
        grouped.setdefault((use.pod, use.uid, use.resource), []).append(_devices(survey, use))
    tenants = []
    inherited = {use.uid: use.inherited_claim for use in uses if use.inherited_claim}
    for (name, uid, resource), found in grouped.items():
        devices = _union(found)
        used = ", ".join(devices) if devices else "a GPU that cannot be identified"
        description = f"pod {name} uses {used}"
        if uid in inherited:
            description += (
                f" through ResourceClaim {inherited[uid]} (cordon the Node, or its replacement gets that too)"
            )
        tenants.append(Tenant(Kind.POD, name, devices, description, pod=uid, resource=resource))
    return tenants


def _devices(survey: Survey, use: DeviceUse) -> tuple[str, ...] | None:
    """Return the devices that a use's names refer to: none if it is no NVIDIA GPU, and None if it may be any."""
    if ALL_GPUS in use.names:
        return None
    devices = []
    for name in use.names[1:] or use.names:  # another DRA driver's first name is a path
        if SHARE.fullmatch(device_key(name)):
            return None
        if device := _named_device(survey, name, use.resource):
            devices.append(device)
    if devices:
        return tuple(dict.fromkeys(devices))
    if use.gives_gpu or use.driver == NVIDIA_DRA or GPU_RESOURCE.fullmatch(use.resource):
        return _numbered_gpus(survey, use.device) or None
    return ()


def _named_device(survey: Survey, name: str, resource: str) -> str:
    """Return the atom id or PCI address in a plugin's or CDI name, or "" if it has none."""
    key = device_key(name)
    if key.startswith("mig-"):
        return survey.place(f"MIG-{name.rpartition('=')[2].partition('::')[0][4:]}")
    if (match := KEY.fullmatch(key)) and not DRA_DEVICE.fullmatch(key):
        return "/".join(filter(None, (f"GPU-{match[1]}", *match.groups()[1:])))
    if resource.startswith("nvidia.com/") and normalize_pci_address(name):  # for KubeVirt or Kata
        return name
    return ""


def _numbered_gpus(survey: Survey, dra_device: str) -> tuple[str, ...]:
    numbered = DRA_DEVICE.fullmatch(dra_device)
    return tuple(gpu.uuid for gpu in survey.gpus if numbered and gpu.uuid and gpu.minor == int(numbered[1]))


def _pod_processes(survey: Survey, assigned: list[Tenant]) -> Iterator[Tenant]:
    """Yield the pods that have GPUs open without having been given them, such as privileged ones."""
    for opener in survey.openers:
        uses_cuda = UVM_NODE in opener.nodes and not opener.program.startswith(MPS_PROGRAM)
        if is_service_program(opener.program) or (opener.devices == () and not uses_cuda):
            continue
        uid = survey.pod_of(opener.pid)
        if not uid:
            continue
        own = [tenant for tenant in assigned if tenant.pod == uid]
        devices = _unassigned_devices(opener, own)
        if devices == ():
            continue
        name = own[0].name if own else uid
        description = f"process {opener.pid} ({opener.program}) of pod {name} has a GPU open"
        kind = Kind.POD if uses_cuda and may_use_cuda(survey.host, opener) else Kind.CLIENT_POD
        yield Tenant(kind, name, devices, description, pid=opener.pid, program=opener.program, pod=uid)


def _unassigned_devices(opener: Opener, assigned: list[Tenant]) -> tuple[str, ...] | None:
    """Return the devices that a process has open beyond the GPUs of its pod, or None if they may be any."""
    if opener.devices is None:
        return None
    if not opener.devices and not assigned:  # an MPS client may open no GPU's node
        return None
    given = [device.partition("/")[0] for tenant in assigned for device in tenant.devices or ()]
    return tuple(device for device in opener.devices if not overlaps_any(device, given))
