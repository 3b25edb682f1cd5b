# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the pods that use this host's GPUs.

Four incomplete sources are combined. The kubelet's API omits ordinary init containers and is empty after a restart.
Its two checkpoints cover those cases, but keep stale entries. Open device nodes reveal running containers only. If a
source cannot be read, the devices count as in use.

Plugins spell device names differently: DRA names have no capitals or "_", and CDI names have no "/". Devices are
therefore compared by key: "gpu-<uuid>", "gpu-<uuid>-gi1-ci0" or "gpu-<uuid>-s3". All spellings of an id share one
key, and different ids never do. A use that cannot be attributed to a GPU counts for every GPU.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping
from typing import NamedTuple, TypeVar

from ..engine.host import Host
from ..engine.predicted_host import is_known
from ..errors import BcdError, NotKnownYet, Refused, StepFailed, Unreadable
from ..system.kubernetes import probe as kubernetes
from ..system.kubernetes.kubelet import DEVICE_PLUGINS, Kubelet, find_kubelet
from .driver import driver_gpus
from .gpu import Card
from .gpu_users import device_holders, is_service_program
from .pod_resources import METHOD, DeviceUse, parse_device_checkpoint, parse_dra_checkpoint, parse_list_response

CHECKPOINT = f"{DEVICE_PLUGINS}/kubelet_internal_checkpoint"
TIMEOUT = 5.0  # seconds; every probe queries the kubelet again
# A pod's cgroup: "pod<uid>", or "kubepods-burstable-pod<uid with _>.slice" under the systemd driver.
POD = re.compile(r"/(?:[^/]*-)?pod([0-9a-f][0-9a-f_-]*)(?:\.slice)?(?:/|$)", re.MULTILINE)
NODE = re.compile(r"/dev/nvidia(\d+)")
UVM_NODE = "/dev/nvidia-uvm"
T = TypeVar("T")

ANY = ""  # the key of a device that could belong to any GPU
KEY = re.compile(r"(gpu-.+?)(-gi\d+-ci\d+|-s\d+)?")
NVIDIA_DRA = "gpu.nvidia.com"
DRA_DEVICE = re.compile(r"gpu-(\d+)(-mig-.+)?")  # NVIDIA's DRA driver names GPUs by minor number
ALL_GPUS_CDI_NAME = "nvidia.com/gpu=all"  # a CDI name
REPLICA = "::"  # NVIDIA's device plugin names replicas of a shared device "GPU-...::3"


class Process(NamedTuple):
    """A pod's process that has NVIDIA device nodes open.

    `gpus` has the key of each open GPU node, or ANY for a node that the driver does not attribute. It is empty if
    only the unified memory node is open, as with some MPS clients.
    """

    pid: int
    program: str
    uid: str  # the pod's UID
    gpus: frozenset[str]


class PodUsage(NamedTuple):
    """The pods' assigned devices and open device nodes, and the errors of unreadable sources.

    `minors` maps the number in /dev/nvidia<number> to the GPU's UUID, where the driver reports it.
    """

    uses: tuple[DeviceUse, ...] = ()
    processes: tuple[Process, ...] = ()
    errors: tuple[str, ...] = ()
    minors: Mapping[int, str] = {}


class Holders:
    """Pod usage indexed by device, so that a lookup does not scan every use."""

    def __init__(self, usage: PodUsage, cards: Iterable[Card] = ()) -> None:
        self._usage = usage
        self._mig = {
            device_key(uuid): f"{device_key(card.uuid)}-gi{gi}-ci{ci}"
            for card in cards
            for (gi, ci), uuid in card.mig.items()
        }
        self._minors = {number: device_key(uuid) for number, uuid in usage.minors.items()}
        self._exact: dict[str, list[DeviceUse]] = {}  # by device key, or ANY
        self._parts: dict[str, list[DeviceUse]] = {}  # uses of MIG devices and slots, by GPU key
        self._assigned_gpus: dict[str, set[str]] = {}  # the keys of each pod's assigned GPUs, by pod UID
        self._keys_by_use: list[tuple[DeviceUse, set[str]]] = []
        for use in usage.uses:
            self._index_use(use)

    def _index_use(self, use: DeviceUse) -> None:
        devices = self._devices(use)
        if not devices:  # not an NVIDIA GPU
            return
        self._keys_by_use.append((use, devices))
        for device in devices:
            gpu, is_part = split_key(device)
            self._exact.setdefault(device, []).append(use)
            if is_part:
                self._parts.setdefault(gpu, []).append(use)
            if use.uid:
                self._assigned_gpus.setdefault(use.uid, set()).add(gpu)

    def _devices(self, use: DeviceUse) -> set[str]:
        """Return the keys of all devices that a use's names may refer to."""
        keys = {ANY} if ALL_GPUS_CDI_NAME in use.names else set()
        for name in use.names[1:] if use.driver else use.names:  # a dynamic resource's first name is a path
            name_key = device_key(name)
            if name_key.startswith("mig-"):
                keys.add(self._mig.get(name_key, ANY))
            elif KEY.fullmatch(name_key) and not DRA_DEVICE.fullmatch(name_key):
                keys.add(name_key)
        if use.driver == NVIDIA_DRA and not keys:
            numbered = DRA_DEVICE.fullmatch(use.device)
            keys.add(self._minors.get(int(numbered.group(1)), ANY) if numbered else ANY)
        return keys

    def describe_users(self, device: str) -> str:
        """Describe the users of a device. Return "" only if every source shows it as free."""
        wanted_key = device_key(device)
        wanted_key = self._mig.get(wanted_key, wanted_key)
        gpu, is_part = split_key(wanted_key)
        uses = [*self._exact.get(wanted_key, ()), *self._exact.get(ANY, ())]
        uses += self._exact.get(gpu, ()) if is_part else self._parts.get(gpu, ())
        if uses:
            return _describe_users(uses)
        for process in self._usage.processes:
            if self._process_claims(process, gpu, is_part):
                return f"process {process.pid} ({process.program}) of {_describe_pod(process)} has it open"
        return f"its users cannot be determined ({self._describe_errors()})" if self._usage.errors else ""

    def _process_claims(self, process: Process, gpu: str, is_part: bool) -> bool:
        """Return whether an open node claims the device. It claims a part only if the pod was given no other part."""
        given = self._assigned_gpus.get(process.uid, set())
        if gpu in process.gpus or (ANY in process.gpus and gpu not in self._minors.values()):
            return not (is_part and gpu in given)
        return not process.gpus and not given

    def strangers(self, known: Iterable[str]) -> str:
        """Describe a use of a GPU device that is not among the known ids, or return ""."""
        devices = {self._mig.get(device_key(device), device_key(device)) for device in known}
        gpus = {split_key(device)[0] for device in devices}
        for use, keys in self._keys_by_use:
            if not any(self._is_known(device, devices, gpus) for device in keys):
                return f"{use.pod} uses {use.names[0]}"
        for process in self._usage.processes:
            assigned = self._assigned_gpus.get(process.uid, set())  # already checked through the pod's uses
            if not process.gpus <= gpus | assigned or not (process.gpus or assigned):
                return f"process {process.pid} ({process.program}) of {_describe_pod(process)} has a GPU open"
        return self._describe_errors()

    def _describe_errors(self) -> str:
        return "; ".join(error.removesuffix(".") for error in self._usage.errors)

    @staticmethod
    def _is_known(device: str, devices: set[str], gpus: set[str]) -> bool:
        gpu, is_part = split_key(device)
        return device in devices or (gpu in devices if is_part else gpu in gpus)


def pod_users(host: Host, devices: tuple[str, ...], cards: tuple[Card, ...] = ()) -> dict[str, str]:
    """Return a description of each device's users by id; "" for a device that no pod uses.

    Raise Unreadable, or NotKnownYet in check mode, if this account lacks permission.
    """
    if not devices:
        return {}
    holders = _read_holders(host, cards)
    return {device: holders.describe_users(device) for device in devices}


def unknown_users(host: Host, known: tuple[str, ...], cards: tuple[Card, ...] = ()) -> str:
    """Describe a pod's use of a GPU device outside the known allocations, or return ""."""
    return _read_holders(host, cards).strangers(known)


def _read_holders(host: Host, cards: tuple[Card, ...]) -> Holders:
    return Holders(read_pod_usage(host), cards if is_known(cards) else ())


def read_pod_usage(host: Host, listing: bool = True) -> PodUsage:
    """Read all sources. Set `listing` to false to skip the API of a kubelet that is not running."""
    errors: list[str] = []

    def read(source: Callable[[Host], tuple[T, ...]]) -> tuple[T, ...]:
        try:
            return source(host)
        except (StepFailed, Refused) as error:
            if isinstance(error, Unreadable) and error.denied and host.uid() != 0:  # only root can tell
                raise
            errors.append(error.message)
            return ()

    found = read(lambda host: (find_kubelet(host),))
    kubelet = found[0] if found else None
    if kubelet is None:
        return PodUsage(errors=tuple(errors))
    checkpointed = read(lambda host: read_checkpoints(host, kubelet))
    # Read second: a pod is checkpointed before it has a directory.
    live = frozenset(read(lambda host: host.names(kubelet.pods_dir)))
    minors = {gpu.minor: gpu.uuid for gpu in read(driver_gpus) if gpu.minor is not None and gpu.uuid}
    processes = read(lambda host: _processes(host, minors))
    listed = read(lambda host: _query_kubelet(host, kubelet.pod_resources_socket)) if listing else ()
    uses = (*listed, *(use for use in checkpointed if use.uid in live))
    return PodUsage(_without_terminal(host, kubelet, uses), processes, tuple(dict.fromkeys(errors)), minors)


def _without_terminal(host: Host, kubelet: Kubelet, uses: tuple[DeviceUse, ...]) -> tuple[DeviceUse, ...]:
    """Drop the uses of pods that have succeeded or failed. If the API server does not respond, keep them all.

    Such a pod's checkpoint entry and directory last as long as its Pod object. Before Kubernetes 1.34, the kubelet
    also lists it.
    """
    try:
        member = kubernetes.read_cluster(host, kubelet) if uses else None
        terminal = [pod for pod in kubernetes.pods(host, member) if pod.is_terminal] if member else []
    except (BcdError, NotKnownYet):
        return uses
    uids, names = {pod.uid for pod in terminal}, {f"pod {pod.name}" for pod in terminal}
    return tuple(use for use in uses if (use.uid not in uids if use.uid else use.pod not in names))


def _query_kubelet(host: Host, socket: str) -> tuple[DeviceUse, ...]:
    """Return the devices of running pods from the pod-resources API."""
    answer = host.unary(socket, METHOD, timeout=TIMEOUT)
    try:
        return parse_list_response(answer)
    except ValueError as error:
        raise StepFailed(f"{socket} returned {error} for {METHOD}. Check the kubelet log.") from None


def read_checkpoints(host: Host, kubelet: Kubelet | None = None) -> tuple[DeviceUse, ...]:
    """Return the devices in the kubelet's checkpoints, including those of deleted pods."""
    uses: list[DeviceUse] = []
    kubelet = kubelet or find_kubelet(host)
    if kubelet is None:
        return ()
    for path, parse in ((CHECKPOINT, parse_device_checkpoint), (kubelet.dra_checkpoint, parse_dra_checkpoint)):
        text = host.read(path)
        if text is None:  # no plugin has registered, or no claim has been prepared
            continue
        try:
            uses += parse(text)
        except (ValueError, RecursionError) as error:
            raise StepFailed(f"Cannot parse {path}: {error}. Check the kubelet log.") from None
    return tuple(uses)


def _processes(host: Host, minors: dict[int, str]) -> tuple[Process, ...]:
    """Return the processes in pod cgroups that have a GPU node or the unified memory node open."""
    opened: dict[int, set[str]] = {}
    programs: dict[int, str] = {}
    for node, holders in device_holders(host).items():
        if node == UVM_NODE or NODE.fullmatch(node):
            for holder in holders:
                opened.setdefault(holder.pid, set()).add(node)
                programs[holder.pid] = holder.program
    processes = []
    for pid, nodes in sorted(opened.items()):
        group = "" if is_service_program(programs[pid]) else host.read(f"/proc/{pid}/cgroup") or ""
        if "kubepods" in group:
            pod = POD.search(group)
            uid = pod.group(1).replace("_", "-") if pod else ""
            numbers = [int(node.group(1)) for node in map(NODE.fullmatch, nodes) if node]
            gpus = frozenset(device_key(minors[number]) if number in minors else ANY for number in numbers)
            processes.append(Process(pid, programs[pid], uid, gpus))
    return tuple(processes)


def device_key(name: str) -> str:
    """Return the key of an atom id, a CDI name ("bcd.dev/gpu=GPU-..._s3") or a plugin's spelling of either."""
    return name.rpartition("=")[2].partition(REPLICA)[0].lower().replace("/", "-").replace("_", "-")


def split_key(device: str) -> tuple[str, bool]:
    """Return the key of a device's GPU, and whether the device is only a part of that GPU."""
    match = KEY.fullmatch(device)
    return (match.group(1), match.group(2) is not None) if match else (device, False)


def _describe_pod(process: Process) -> str:
    return f"pod {process.uid}" if process.uid else "a pod"


def _describe_users(uses: list[DeviceUse]) -> str:
    """Name the first two pods and count the rest. Prefer the API's pod names, because checkpoints have only UIDs."""
    names = list(dict.fromkeys(use.pod for use in uses if not use.uid) or dict.fromkeys(use.pod for use in uses))
    if len(names) > 2:
        return f"{', '.join(names[:2])} and {len(names) - 2} more use it"
    return f"{' and '.join(names)} {'uses' if len(names) == 1 else 'use'} it"
