# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find this host's kubelet, whoever installed it.

Each value comes from the first source that has it: [kubelet] in root's config.toml, the running kubelet's command line
and configuration, the distribution's option files, and the distribution's defaults (layouts.py).
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, NamedTuple

from ...engine.host import Host
from ...engine.root_config import read_host_config
from ...errors import BcdError, NotKnownYet, RefusedByConfig
from ...installation import CONFIG
from ..processes import list_pids, read_cgroup, read_command, read_identity, read_name
from ..systemd.probe import has_unit, is_active
from .layouts import DEFAULT_ROOT, LAYOUTS, SNAP_COMMON, SNAP_DATA, UNKNOWN, Layout
from .model import BOOTSTRAP_CONF, KUBELET_CONF, SERVICE

OVERRIDES_TABLE = "kubelet"
OVERRIDES = ("kubeconfig", "node_name", "root_dir", "runtime_socket")
NODE_NAME = re.compile(r"[a-z0-9](?:[-a-z0-9.]{0,251}[a-z0-9])?")

# Every kubelet creates this directory and keeps its device checkpoint there, whatever its --root-dir.
DEVICE_PLUGINS = f"{DEFAULT_ROOT}/device-plugins"
PROGRAM = "kubelet"
PROGRAMS = frozenset((PROGRAM, *(name for layout in LAYOUTS for name in layout.embedded_in)))
UNIT_FOLDERS = ("/etc/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system")
KUBEADM_DROP_IN = f"{SERVICE}.d/10-kubeadm.conf"
QOS_CLASS = re.compile(r"(?:burstable|besteffort)(?:\.slice)?$")  # the name of its cgroup
CGROUPS = "/sys/fs/cgroup"
SERVICE_CGROUPS = (f"{CGROUPS}/system.slice", f"{CGROUPS}/systemd/system.slice", f"{CGROUPS}/runtime.slice")

FLAGS = ("kubeconfig", "hostname-override", "root-dir", "container-runtime-endpoint", "config", "config-dir")
# An option in a unit, an environment file or k3s's YAML: `--a=b`, `'--a' 'b'`, `- a=b` or `a: b`.
WRITTEN_OPTION = r"""(?:^|[\s"'=\[,])(?:--)?(?:kubelet-(?=root))?({})["']?(?:=|:? [\s\\]*)["']?([^\s"'\\,\]]+)"""
WRITTEN_OPTIONS = "kubeconfig|hostname-override|root-dir|container-runtime-endpoint|data-dir|K3S_DATA_DIR"
# Comments, and the options that k3s and RKE2 pass on to their other components, with the items of a YAML list.
NOT_FOR_KUBELET = r"""(?:^|\s)#.*|(?:etcd|kube-[a-z-]+)-arg(?:\+?:.*(?:\n\s*(?:- |#).*)*|["'=\s\\]+\S+)"""
ENDPOINT = r"""(?m)^[^#\n]*\bcontainerRuntimeEndpoint"?: *["']?([^\s"',}]+)"""  # in YAML or JSON


class Kubelet(NamedTuple):
    """A kubelet that runs on this host, or has left traces on it.

    `distribution` is a name from layouts.py, or "unknown". `kubeconfig` is a path that need not exist, or "" for a
    standalone kubelet. `node_name` is "" unless it is configured; the certificate or the host name then gives it.
    `pid` is 0 if no kubelet runs, and `services` are the systemd units that may run it.
    """

    distribution: str
    kubeconfig: str
    node_name: str = ""
    root_dir: str = DEFAULT_ROOT
    runtime_socket: str = UNKNOWN.runtime_socket
    pid: int = 0
    services: tuple[str, ...] = (SERVICE,)

    @property
    def pod_resources_socket(self) -> str:
        return f"{self.root_dir}/pod-resources/kubelet.sock"

    @property
    def pods_dir(self) -> str:
        return f"{self.root_dir}/pods"

    @property
    def dra_checkpoint(self) -> str:
        return f"{self.root_dir}/dra_manager_state"


class _Process(NamedTuple):
    pid: int = 0
    program: str = ""
    flags: Mapping[str, str] = {}


def find_kubelet(host: Host) -> Kubelet | None:
    """Return the kubelet, or None if the host has no trace of one or kubeadm has reset it. Raises BcdError."""
    marked = [layout for layout in LAYOUTS if host.exists(layout.marker)]
    if not (marked or _has_traces(host) or _is_configured(host)):
        return None
    overrides = parse_overrides(read_host_config(host))
    process = _find_process(host, marked)
    layout, options = _choose_layout(host, process, marked)
    endpoint = options.get("container-runtime-endpoint") or _configured_endpoint(host, options) or layout.runtime_socket
    kubelet = Kubelet(
        layout.name,
        overrides.get("kubeconfig") or _kubeconfig(layout, options),
        overrides.get("node_name") or options.get("hostname-override", "").lower(),
        posixpath.normpath(overrides.get("root_dir") or _path(layout, options, options.get("root-dir") or layout.root)),
        (overrides.get("runtime_socket") or endpoint).removeprefix("unix://"),
        process.pid,
        layout.services,
    )
    return None if not overrides and _is_reset(host, kubelet) else kubelet


def parse_overrides(tables: Mapping[str, Mapping[str, Any]]) -> dict[str, str]:
    """Return the values that [kubelet] in config.toml sets. Raises Refused for an invalid one."""
    table = tables.get(OVERRIDES_TABLE, {})
    overrides = {key: table[key] for key in OVERRIDES if table.get(key, "") != ""}
    for key, value in overrides.items():
        text = value if isinstance(value, str) and value.isprintable() else ""
        if key == "node_name":
            expected = "" if NODE_NAME.fullmatch(text) else "the Node's name, in lower case"
        else:
            path = text.removeprefix("unix://") if key == "runtime_socket" else text
            expected = "" if path.startswith("/") else "an absolute path"
        if expected:
            raise RefusedByConfig(f"{CONFIG}: Invalid [{OVERRIDES_TABLE}] {key} {value!r}: use {expected}.")
    return overrides


def override_hint(key: str) -> str:
    """Name the setting that overrides one value, for a message."""
    return f"bcd_config_kubelet_{key} ([{OVERRIDES_TABLE}] {key} in {CONFIG})"


def is_stopped(host: Host, kubelet: Kubelet) -> bool:
    """Return whether the kubelet has no process, and a service that is not active."""
    units = [] if kubelet.pid else [name for name in kubelet.services if has_unit(host, name)]
    return bool(units) and not any(is_active(host, name) for name in units)


def is_uninstalled(host: Host, kubelet: Kubelet) -> bool:
    """Return whether only files are left of the kubelet: it has no process, no service and, visibly, no pod."""
    if kubelet.pid or any(has_unit(host, name) for name in kubelet.services):
        return False
    return bool(host.names(CGROUPS)) and not pod_cgroups(host)


def _has_traces(host: Host) -> bool:
    units = (f"{folder}/{SERVICE}" for folder in UNIT_FOLDERS)
    return any(map(host.exists, (DEFAULT_ROOT, *units))) or bool(pod_cgroups(host) or host.which(PROGRAM))


def _is_configured(host: Host) -> bool:
    """A running kubelet always leaves a trace, so a host without any does not need a readable config.toml."""
    try:
        return any(read_host_config(host).get(OVERRIDES_TABLE, {}).values())
    except (BcdError, NotKnownYet):
        return False


def _is_reset(host: Host, kubelet: Kubelet) -> bool:
    """Whether this is kubeadm's kubelet without credentials or pods. systemd keeps starting it, and it exits."""
    signs = (KUBELET_CONF, BOOTSTRAP_CONF, kubelet.pod_resources_socket)
    return (
        kubelet.kubeconfig == KUBELET_CONF
        and not any(map(host.exists, signs))
        and any(host.exists(f"{folder}/{KUBEADM_DROP_IN}") for folder in UNIT_FOLDERS)
        and not (host.names(kubelet.pods_dir) or pod_cgroups(host))
    )


def _find_process(host: Host, marked: Iterable[Layout]) -> _Process:
    for pid in _candidate_pids(host, marked):
        program = read_name(host, pid)
        if program in PROGRAMS and _is_host_service(host, pid):
            return _Process(int(pid), program, _parse_flags(read_command(host, pid).split("\0")))
    return _Process()


def _candidate_pids(host: Host, marked: Iterable[Layout]) -> Iterator[str]:
    """Yield the processes of the kubelet's usual services first, which nearly always saves reading all of /proc."""
    for service in dict.fromkeys(service for layout in marked for service in layout.services):
        for cgroup in SERVICE_CGROUPS:
            yield from (host.read(f"{cgroup}/{service}/cgroup.procs") or "").split()
    if host.exists(f"{DEVICE_PLUGINS}/kubelet.sock") or pod_cgroups(host):  # otherwise no kubelet is serving
        yield from map(str, list_pids(host))


def _is_host_service(host: Host, pid: str) -> bool:
    """Anyone can name a process kubelet, and the paths of one in a container (kind, k3d) are not this host's."""
    identity = read_identity(host, pid)
    is_foreign = identity.is_of_user or identity.is_in_namespace or identity.is_zombie
    return bool(identity.uids) and not (is_foreign or read_cgroup(host, pid).pod)


def _parse_flags(argv: list[str]) -> dict[str, str]:
    flags = {}
    for word, following in zip(argv, [*argv[1:], ""]):
        name, equals, value = word.partition("=")
        name = name.replace("_", "-")  # the kubelet accepts both
        if name.startswith("--") and name[2:] in FLAGS:
            flags[name[2:]] = value if equals else following
    return flags


def _choose_layout(host: Host, process: _Process, marked: list[Layout]) -> tuple[Layout, Mapping[str, str]]:
    """Return the distribution and the kubelet's options. What runs wins over the files that another one has left."""
    if process.program == PROGRAM:
        path = process.flags.get("kubeconfig", "")
        layouts = (*marked, *(layout for layout in LAYOUTS if layout.data != "/"))  # data-dir moves a marker
        owners = (layout for layout in layouts if _kubeconfig(layout, _written_options(host, layout)) == path)
        return next(owners, UNKNOWN)._replace(root=DEFAULT_ROOT, kubeconfig=""), process.flags
    running = [layout for layout in LAYOUTS if process.program in layout.embedded_in]
    moved = (layout for layout in LAYOUTS if layout.data != "/")
    for layout in running or (*marked, *moved):
        options = _written_options(host, layout)
        if running or host.exists(_kubeconfig(layout, options)):
            return layout, options
    layout = (*marked, UNKNOWN)[0]
    return layout, _written_options(host, layout)


def _kubeconfig(layout: Layout, options: Mapping[str, str]) -> str:
    """Return "" for a standalone kubelet, which runs without --kubeconfig."""
    path = options.get("kubeconfig") or layout.kubeconfig
    return path and _path(layout, options, path)


def _path(layout: Layout, options: Mapping[str, str], path: str) -> str:
    return posixpath.join(options.get("data-dir") or options.get("K3S_DATA_DIR") or layout.data, path)


def _written_options(host: Host, layout: Layout) -> dict[str, str]:
    """Return the options in a distribution's files, except those that a shell or systemd would have to expand."""
    text = "\n".join(text for path in layout.arguments for text in _read_all(host, path) if text)
    text = re.sub(NOT_FOR_KUBELET, "\n", text) if text else ""
    text = text.replace("${SNAP_DATA}", SNAP_DATA).replace("${SNAP_COMMON}", SNAP_COMMON)
    options = re.findall(WRITTEN_OPTION.format(WRITTEN_OPTIONS), text) if text else ()
    return {name: value for name, value in options if not {"$", "%"} & set(value)}


def _read_all(host: Host, path: str) -> list[str]:
    paths = [f"{path}/{name}" for name in host.names(path)] if path.endswith(".d") else [path]
    return [host.read(one) or "" for one in paths if one == path or one.endswith((".conf", ".yaml", ".yml"))]


def _configured_endpoint(host: Host, options: Mapping[str, str]) -> str:
    """Return containerRuntimeEndpoint from the kubelet's configuration file and its drop-ins, or ""."""
    folder = options.get("config-dir", "")
    drop_ins = [f"{folder}/{name}" for name in host.names(folder) if name.endswith(".conf")] if folder else []
    texts = (host.read(path) or "" for path in (options.get("config", ""), *drop_ins) if path)
    return ["", *(str(endpoint) for text in texts for endpoint in re.findall(ENDPOINT, text))][-1]


def pod_cgroups(host: Host) -> tuple[str, ...]:
    """Return the kubepods cgroups that have processes, under cgroup v1 or v2 and any cgroup root."""
    return tuple(path for path in _kubepods_cgroups(host) if _is_populated(host, path))


def has_cgroup(host: Host, uid: str) -> bool:
    """Return whether a pod has a cgroup, which is in kubepods or in that of its QoS class. systemd writes _ for -."""
    parents = _kubepods_cgroups(host)
    parents += [f"{top}/{name}" for top in parents for name in host.names(top) if QOS_CLASS.search(name)]
    return any(f"pod{uid}" in name.replace("_", "-") for parent in parents for name in host.names(parent))


def _kubepods_cgroups(host: Host) -> list[str]:
    tops = [f"{CGROUPS}/{name}" for name in host.names(CGROUPS)]
    below = [f"{top}/{name}" for top in tops for name in host.names(top)]
    return [path for path in (*tops, *below) if "kubepods" in path.rpartition("/")[2]]


def _is_populated(host: Host, cgroup: str) -> bool:
    events = host.read(f"{cgroup}/cgroup.events")
    if events is not None:
        return "populated 0" not in events
    # Version 1 lists only a cgroup's own processes. Its control files have a dot in their names, like systemd's units.
    children = (name for name in host.names(cgroup) if "." not in name or name.endswith((".slice", ".scope")))
    return bool(host.read(f"{cgroup}/cgroup.procs")) or any(_is_populated(host, f"{cgroup}/{one}") for one in children)
