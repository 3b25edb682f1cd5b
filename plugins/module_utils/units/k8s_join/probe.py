# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Probe a machine for k8s-join: its prerequisites, its cluster membership, and anything that blocks a join or reset."""

from __future__ import annotations

import re
from contextlib import suppress
from typing import Any

from ...engine.host import Host
from ...engine.plan import History
from ...engine.predicted_host import deferred, is_known
from ...engine.root_config import read_host_config
from ...errors import Refused, StepFailed, Unreadable
from ...formats.text import unescape_octal
from ...nvidia.console_cards import read_skipped_console
from ...nvidia.driver import DRIVER, driver_gpus, loaded_driver
from ...nvidia.pci import gpus as pci_gpus
from ...nvidia.smi.per_gpu import has_driver
from ...system.containerd.model import SOCKET
from ...system.containerd.probe import has_cgroupfs_pods, probe_containerd, probe_daemon
from ...system.kubernetes import cordon
from ...system.kubernetes.address import node_name
from ...system.kubernetes.kubelet import find_kubelet, pod_cgroups
from ...system.kubernetes.labels import Gpus
from ...system.kubernetes.layouts import KUBEADM, LAYOUTS, UNKNOWN
from ...system.kubernetes.model import (
    CLEAN_JOIN,
    CONTROL_PLANE,
    DOMAIN,
    KUBELET_CONF,
    KUBELET_CONFIG,
    KUBELET_FLAGS,
    RECORD,
    SERVICE,
    Joined,
    Membership,
    Node,
    Settings,
)
from ...system.kubernetes.probe import (
    days_left,
    former_node,
    own_node,
    pods,
    query_node,
    read_completed_join,
    read_membership,
    token_files,
)
from ...system.processes import list_pids, read_command
from ...system.systemd.probe import probe_service
from ...tenants.account import read_tenants
from ...tenants.model import HOLDS, Kind
from ...tenants.table import Action
from .containerd import uses_cgroupfs
from .join import NonMemberState
from .join_errors import CLIENT_PREFIX, KUBELET_PKI, LEFTOVERS
from .kernel import probe_kernel
from .leave import KUBELET_DIRECTORY, MOUNTS, LeavingState, is_joined_by_bcd
from .member import EXPIRY_WARNING_DAYS, MemberState
from .node_ip import EXTRA_ARGS, NodeIpState, find_overrides, probe_node_ip
from .packages.probe import probe_software
from .plan import Prerequisites, RemovalState, State
from .swap.probe import kubelet_allows_swap, probe_swap

HOST_NAME = "/proc/sys/kernel/hostname"
RESOLV_CONF = re.compile(r"""^resolvConf: *["']?(/[^\s"']*)""", re.MULTILINE)
OWN_LAYOUTS = (KUBEADM.name, UNKNOWN.name)

LOG_LINES = 20
MAX_LOG_CHARACTERS = 400
LOG_COMMAND = ("journalctl", f"--unit={SERVICE}", f"--lines={LOG_LINES}", "--output=cat", "--no-pager", "--quiet")

# File systems that hold no persistent data.
VOLATILE_FILE_SYSTEMS = frozenset(
    "tmpfs ramfs hugetlbfs overlay proc sysfs cgroup cgroup2 devpts devtmpfs mqueue nsfs bpf".split()
)
SUBPATH = re.compile(r"/pods/([^/]+)/volume-subpaths/")
# Volume types that the kubelet fills in the pod's own directory and deletes with the pod.
EPHEMERAL_VOLUMES = ("configmap", "secret", "projected", "downward-api", "empty-dir", "git-repo")


def probe(host: Host, settings: Settings | None, history: History) -> State | RemovalState:
    """Return the state of a machine that is to be a worker or, without settings, one that is to leave its cluster."""
    if settings is None:
        parts = _probe_prerequisites(host, None, history, True)
        return RemovalState(probe_leaving(host, history), parts, token_files(host, False, history))
    joined = read_completed_join(host, history)
    swap_allowed = joined is not None and kubelet_allows_swap(host)
    parts = _probe_prerequisites(host, settings, history, swap_allowed, joined is not None)
    observed = State(
        allowed=read_host_config(host).get("kubernetes", {}).get("allowed_clusters", ""),
        host_name=host.read(HOST_NAME) or "",
        control_plane=host.exists(CONTROL_PLANE),
        parts=parts,
        token_files=token_files(host, joined is not None, history),
        joined=joined,
        other_distributions=find_other_distributions(host, joined is not None),
    )
    if joined is None:
        overrides = deferred(find_overrides, host, settings.node_ips)
        return observed._replace(non_member=probe_non_member(host, history)._replace(node_ip_overrides=overrides))

    return observed._replace(
        swap_allowed=swap_allowed,
        cgroupfs=uses_cgroupfs(host.read(KUBELET_CONFIG) or ""),
        cgroupfs_pods=has_cgroupfs_pods(host),
        member=probe_member(host, joined, settings),
    )


def _probe_prerequisites(
    host: Host, settings: Settings | None, history: History, restore_swap: bool, is_member: bool = False
) -> Prerequisites:

    return Prerequisites(
        software=deferred(probe_software, host, settings, history, is_member),
        kernel=deferred(probe_kernel, host, settings.endpoint if settings else "", is_member),
        swap=deferred(probe_swap, host, restore_swap),
        containerd=deferred(probe_containerd if settings else _containerd_files_for_removal, host),
    )


def _containerd_files_for_removal(host: Host) -> Any:
    """Read containerd's configuration for a removal. An unreadable one fails only the containerd step group."""

    try:
        return probe_containerd(host)
    except Refused as error:
        raise StepFailed(error.message, retryable=False) from None


def probe_non_member(host: Host, history: History) -> NonMemberState:
    """Probe a machine that is not a member. Processes and the kubelet's log are read only after a join by bcd."""
    kubelet = probe_service(host, SERVICE)
    return NonMemberState(
        leftovers=(*((KUBELET_CONF,) if host.exists(KUBELET_CONF) else ()), *find_leftovers(host)),
        kubelet=kubelet,
        record=host.file(RECORD) is not None,
        running=CLEAN_JOIN in history.follow_ups and _is_joining(host),
        kubelet_error=last_kubelet_error(host) if history.failed_attempts else "",
        gpus=deferred(summarize_gpus, host),
        former=former_node(host),
    )


def find_leftovers(host: Host) -> tuple[str, ...]:
    """Return the files that a failed join left, except kubelet.conf."""
    pki = (f"{KUBELET_PKI}/{name}" for name in host.names(KUBELET_PKI) if name.startswith(CLIENT_PREFIX))
    return (*(path for path in LEFTOVERS if host.file(path) is not None), *pki)


def _is_joining(host: Host) -> bool:
    """Return whether a `kubeadm join` is running, as it may be after a killed pass."""
    for pid in list_pids(host):
        with suppress(Unreadable):  # a process of another account
            if re.match(r"([^\0]*/)?kubeadm\0join(\0|$)", read_command(host, pid)):
                return True
    return False


def describe_foreign_kubelet(host: Host) -> str:
    """Describe the kubelet of another distribution, or return "". The package's kubelet may run standalone."""
    kubelet = find_kubelet(host)
    if kubelet is None or (kubelet.distribution in OWN_LAYOUTS and kubelet.kubeconfig in ("", KUBELET_CONF)):
        return ""
    return f"{kubelet.distribution}, with {kubelet.kubeconfig}"


def find_other_distributions(host: Host, is_member: bool = False) -> tuple[str, ...]:
    """Return the signs of another Kubernetes distribution. There are none while the kubelet uses kubeadm's join."""
    kubelet = find_kubelet(host) if is_member else None
    if kubelet and kubelet.kubeconfig == KUBELET_CONF:
        return ()
    others = () if host.exists(RECORD) else (layout for layout in LAYOUTS if layout.name not in OWN_LAYOUTS)
    markers = tuple(layout.marker for layout in others if host.exists(layout.marker))
    return markers or tuple(filter(None, [describe_foreign_kubelet(host)]))


def probe_member(host: Host, joined: Joined, settings: Settings) -> MemberState:
    """Probe a member. The Node is not queried if the kubelet's certificate has expired."""
    days = days_left(host, joined, EXPIRY_WARNING_DAYS)
    kubelet = probe_service(host, SERVICE)
    record = read_membership(host)
    flags = host.read(KUBELET_FLAGS) or ""
    is_quiet = kubelet.load == "not-found" or kubelet.runs
    return MemberState(
        joined,
        None if days < 0 else deferred(_query_node, host, joined, settings, record, flags),
        record,
        kubelet,
        days,
        deferred(summarize_gpus, host),
        "" if is_quiet else last_kubelet_error(host),
        flags,
        former_node(host),
        _missing_resolv_conf(host, flags),
        host.exists(cordon.HEALTH_RECORD),
        deferred(probe_node_ip, host, settings.node_ips) if settings.node_ips else NodeIpState(),
    )


def _missing_resolv_conf(host: Host, flags: str) -> str:
    """Return the kubelet's resolvConf if this machine lacks the file and no flag overrides it.

    The cluster-wide kubelet configuration has the path from the machine on which `kubeadm init` ran.
    """
    match = RESOLV_CONF.search(host.read(KUBELET_CONFIG) or "")
    if match is None or host.exists(match[1]):
        return ""
    arguments = "\n".join((flags, *(host.read(path) or "" for path in EXTRA_ARGS)))
    return "" if re.search(r"^[^#\n]*--resolv-conf", arguments, re.MULTILINE) else match[1]


def _query_node(host: Host, joined: Joined, settings: Settings, record: Membership | None, flags: str) -> Node | None:
    """Query the Node, keeping only the labels and taints that the settings or the membership record mention."""
    labels = {DOMAIN, *settings.labels}
    taints = list(settings.taints)
    if record:
        labels.update(record.labels)
        taints += record.taints
    pairs = sorted({(taint.key, taint.effect) for taint in taints})
    return query_node(host, joined, sorted(labels), [list(pair) for pair in pairs], flags)


def summarize_gpus(host: Host) -> Gpus | None:
    """Summarize the GPUs bound to the driver. Return None while a GPU waits for the driver or cannot be identified."""

    if not host.exists(DRIVER):
        is_waiting = any(not gpu.is_on_vfio for gpu in pci_gpus(host)) and not read_skipped_console(host)
        return None if is_waiting else Gpus()

    bound = driver_gpus(host)
    driver = loaded_driver(host)
    if driver is None or not all(gpu.uuid and gpu.model for gpu in bound):
        return None
    return Gpus(len(bound), tuple(gpu.model for gpu in bound), driver.version)


def last_kubelet_error(host: Host) -> str:
    """Return the last error in the kubelet's log, else its last line, or "" if there is no log."""
    lines = [line.strip() for line in host.ask(LOG_COMMAND).out.splitlines() if line.strip()]
    errors = [line for line in lines if _is_error(line)]
    last = (errors or lines or [""])[-1]
    return last.partition("{")[0][:MAX_LOG_CHARACTERS]  # a logged structure may have a container's environment


def _is_error(line: str) -> bool:
    """Recognize a klog error or fatal line ("E1130 00:01:21.720290 ..."), or the program's own error or panic."""
    return (line[:1] in ("E", "F") and line[1:5].isdigit()) or line.lower().startswith(("error:", "panic:"))


def probe_leaving(host: Host, history: History) -> LeavingState:
    """Probe a machine that is to leave its cluster. Obstacles to a reset are probed only if bcd joined it."""
    joined = read_completed_join(host, history)
    record = read_membership(host)
    member = record or joined
    observed = LeavingState(
        joined,
        record,
        probe_service(host, SERVICE),
        member.node if member else default_node_name(host),
        _files_to_reset(host),
        host.exists(CONTROL_PLANE),
        foreign=describe_foreign_kubelet(host),
    )
    if observed.foreign or not is_joined_by_bcd(observed, history):
        return observed
    if joined is None and record is None:
        return observed._replace(is_joining=probe_non_member(host, history).running)
    node = deferred(own_node, host, joined) if joined else None
    cordon_record = deferred(cordon.read_cordon_record, host)  # a damaged record must not block the removal
    return observed._replace(
        node=node,
        pods=deferred(pods, host, joined) if joined and node is not None and is_known(node) else (),
        tenants=read_tenants(host, Action.LEAVE, Kind if has_driver(host) else HOLDS),
        mounts=find_data_mounts(host),
        has_kubeadm=host.which("kubeadm") is not None,
        containerd=probe_daemon(host, SOCKET),
        pod_cgroups=pod_cgroups(host),
        cordon=cordon_record if is_known(cordon_record) else None,
        former=former_node(host),
    )


def default_node_name(host: Host) -> str:
    """Derive the Node name from the current host name, which may have changed since the join."""

    host_name = (host.read(HOST_NAME) or "").strip()
    try:
        return node_name(host_name)
    except Refused:  # not a valid Node name
        return host_name


def _files_to_reset(host: Host) -> tuple[str, ...]:
    if host.exists(KUBELET_CONF):
        return (KUBELET_CONF, *find_leftovers(host))
    return find_leftovers(host)


def find_data_mounts(host: Host) -> tuple[str, ...]:
    """Return the mounts below the kubelet's directory that may hold data, each as "<path> (<file system>)"."""
    folders = [KUBELET_DIRECTORY]
    if target := host.link(KUBELET_DIRECTORY):
        folders.append(target)
    data_mounts = []
    for line in (host.read(MOUNTS) or "").splitlines():
        left, _dash, right = line.partition(" - ")
        fields = left.split(" ")
        kind = right.split(" ")[0]
        path = unescape_octal(fields[4]) if len(fields) > 4 else ""
        is_below = any(path.startswith(f"{folder}/") for folder in folders)
        if (
            is_below
            and kind not in VOLATILE_FILE_SYSTEMS
            and not _is_ephemeral_subpath(path, unescape_octal(fields[3]))
        ):
            data_mounts.append(f"{path} ({kind})")
    return tuple(data_mounts)


def _is_ephemeral_subpath(path: str, source: str) -> bool:
    """Return whether a bind mount is a subPath of its pod's ephemeral volume. `source` is relative to its file
    system.
    """
    pod = SUBPATH.search(path)
    return pod is not None and any(f"/{pod[1]}/volumes/kubernetes.io~{kind}/" in source for kind in EPHEMERAL_VOLUMES)
