# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The paths of containerd's files, and records for its observed configuration and daemon."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, NamedTuple

from ...engine.observations import File
from ...engine.plan import follow_up
from ...engine.state_format import STATE
from ...engine.unit_names import CONTAINER_TOOLKIT, K8S_JOIN

CONFIG = "/etc/containerd/config.toml"
DROP_IN_DIR = "/etc/containerd/conf.d"
IMPORT_GLOB = f"{DROP_IN_DIR}/*.toml"
DROP_IN_NAME = "99-zz-bcd.toml"  # sorts after the files of nvidia-ctk and other tools
NVIDIA_CTK_DROP_IN = "99-nvidia.toml"

SERVICE = "containerd"
UNIT_FILE = f"{SERVICE}.service"
RESTART_FOLLOW_UP = follow_up("restart", SERVICE)  # scheduled by a configuration change
SOCKET = "/run/containerd/containerd.sock"
CHANGE_RECORD = f"{STATE}/containerd-before.json"  # exists while a change is unfinished or rejected

CNI = "/opt/cni/bin"  # where the packages of Kubernetes put their plugins

PARTS_HEADER = re.compile(r"^# For (?:(container-toolkit)( \(without CDI\))?)?(?: and )?(k8s-join)?\.$", re.MULTILINE)
DEFAULT_HEADER = "# With defaultRuntime.\n"

CRI_VERSION_METHOD = "/runtime.v1.RuntimeService/Version"  # every CRI implements it
CRI_VERSION_CALL = f"CALL {SOCKET} {CRI_VERSION_METHOD}"  # the call's name in an effect


class DropIn(NamedTuple):
    """A file that the configuration imports. `open` means that it is world-readable."""

    path: str
    text: str
    open: bool = True


class Parts(NamedTuple):
    """The units that share bcd's drop-in, and whether the toolkit's part enables CDI."""

    toolkit: bool = False
    cdi: bool = False
    kube: bool = False
    default_runtime: bool = False  # the toolkit's part makes nvidia the default

    @property
    def line(self) -> str:
        """The header that records the parts, so that each unit preserves the other's."""
        units = []
        if self.toolkit and self.cdi:
            units.append(CONTAINER_TOOLKIT)
        elif self.toolkit:
            units.append(f"{CONTAINER_TOOLKIT} (without CDI)")
        if self.kube:
            units.append(K8S_JOIN)
        default = DEFAULT_HEADER if self.default_runtime else ""
        return f"# For {' and '.join(units)}.\n{default}"


class Containerd(NamedTuple):
    """containerd's observed configuration.

    `config` is config.toml (None if missing) and `text` its content. `imports` lists its direct imports in order,
    including bcd's drop-in at `path` even if that does not exist yet. `imported` means that config.toml already
    imports `path`. `newly` lists the files that adding the import would also bring in.

    `read` has all other imported files, including indirect ones, in reading order. `cyclic` is one of them that
    itself imports config.toml or `path`, or "". `ours` is bcd's drop-in at `path`, and `stale` has its copies in
    other places.

    `systemd` means that systemd manages the host and the cgroups of its pods, and is probed only if config.toml is
    empty. `cni` lists the directories that have CNI plugins, and `address` is the configured socket.

    `record` is the text of the change record (see `restart`), and `former` has the current files at the paths that
    it names. `daemon` is probed if the unit needs the CRI or a record exists.
    """

    config: File | None
    text: str
    path: str
    imports: tuple[str, ...]
    read: tuple[DropIn, ...] = ()
    imported: bool = True
    cyclic: str = ""
    newly: tuple[str, ...] = ()
    ours: File | None = None
    stale: Mapping[str, File] = {}
    systemd: bool = True
    cni: tuple[str, ...] = ()
    address: str = SOCKET
    record: str | None = None
    former: Mapping[str, Any] = {}
    daemon: Any = None
    missing_binaries: tuple[str, ...] = ()  # named for the nvidia runtime, as by a GPU Operator that is gone


class Daemon(NamedTuple):
    """containerd's service state as systemd reports it. `silent` is why its CRI does not answer, or "" if it does."""

    load: str
    active: str
    enabled: str
    silent: str = ""


def parts_of(drop_in: File | None) -> Parts:
    """Return the parts named in the drop-in's header, or no parts if the file or the header is missing."""
    match = PARTS_HEADER.search(drop_in.text) if drop_in is not None else None
    if match is None:
        return Parts()
    return Parts(
        toolkit=bool(match.group(1)),
        cdi=bool(match.group(1)) and not match.group(2),
        kube=bool(match.group(3)),
        default_runtime=DEFAULT_HEADER in match.string,
    )
