# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The kubelet's paths, the k8s-join unit's settings, and records for a Node and a cluster membership."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from ...engine.secret import DEFAULT_SECRET_REFERENCE
from ...engine.state_format import JOIN_TOKEN, STATE
from ..packages.repository import Repository

SERVICE = "kubelet.service"
KUBELET_CONF = "/etc/kubernetes/kubelet.conf"
KUBELET_CONFIG = "/var/lib/kubelet/config.yaml"
KUBELET_FLAGS = "/var/lib/kubelet/kubeadm-flags.env"
CONTROL_PLANE = "/etc/kubernetes/manifests/kube-apiserver.yaml"
SOCKET = "unix:///run/containerd/containerd.sock"
RECORD = f"{STATE}/k8s-join.json"
FORMER_NODE_RECORD = f"{STATE}/k8s-left.json"  # the Node that this machine left behind, until it joins again
TOKEN_FILE = JOIN_TOKEN
JOIN_FILE = f"{STATE}/k8s-join.yaml"  # contains the token; exists only while kubeadm runs
BOOTSTRAP_CONF = "/etc/kubernetes/bootstrap-kubelet.conf"  # the kubelet's kubeconfig during a join; has the token
CLEAN_JOIN = "clean join"  # a join's follow-up, completed by the membership record or by the cleanup
DOMAIN = "bcd.dev/"  # the prefix of bcd's own labels
EFFECTS = ("NoSchedule", "PreferNoSchedule", "NoExecute")


class Taint(NamedTuple):
    """A Node's taint. Its key and effect identify it."""

    key: str
    value: str
    effect: str

    @property
    def words(self) -> str:
        """The taint in kubectl's syntax: "key=value:NoSchedule" or "key:NoSchedule"."""
        return f"{self.key}{'=' if self.value else ''}{self.value}:{self.effect}"


class Settings(NamedTuple):
    """The validated settings of k8s-join.

    `api_server` is "https://host:port", `endpoint` is "host:port" for kubeadm, and `pin` is 64 lower-case hex
    digits. `reference` names the token, and is UNNAMED by default. `version` is like "1.31.4", or "" if only the
    minor was given. `minor` is like "1.31", or "" if neither was. `node_ips` has at most one address of each family.
    """

    api_server: str
    endpoint: str
    pin: str
    reference: str = DEFAULT_SECRET_REFERENCE
    labels: Mapping[str, str] = {}
    taints: tuple[Taint, ...] = ()
    minor: str = ""
    version: str = ""
    repository: Repository | None = None
    node_ips: tuple[str, ...] = ()


class Joined(NamedTuple):
    """The cluster that this machine is a member of, according to the kubelet's kubeconfig.

    `pins` has the SHA-256 of each public key in the CA bundle. `certificate` is the file with the kubelet's client
    certificate and key, `node` its common name without "system:node:", and `expires` its expiry in Unix time (0 if
    there is no readable certificate). A user with a token or a credential plugin has `uses_certificate` false.
    """

    server: str
    pins: tuple[str, ...]
    certificate: str = ""
    node: str = ""
    expires: int = 0
    kubeconfig: str = KUBELET_CONF
    uses_certificate: bool = True


class Node(NamedTuple):
    """This machine's Node object, as read with the kubelet's credentials. A recreated Node has a new `uid`.

    `ready` is true only if the kubelet reported it during this boot. `boot_id` is the boot of its last report.
    `cordoner` is the field manager that cordoned it, such as "kubectl", or "" if the API server names none.
    """

    name: str
    labels: Mapping[str, str] = {}
    taints: tuple[Taint, ...] = ()
    ready: bool = False
    unschedulable: bool = False
    uid: str = ""
    has_address: bool = True
    boot_id: str = ""
    cordoner: str = ""
    allocatable: Mapping[str, int] = {}  # the extended resources, which the scheduler counts


class FormerNode(NamedTuple):
    """The Node that stayed in the cluster when this machine left it, and whether bcd cordoned it.

    `cordoner` is that cordon's field manager, or "" if a release set it with kubectl.
    """

    name: str
    uid: str = ""
    cordoned: bool = False
    cordoner: str = ""


class Membership(NamedTuple):
    """The record of a join that bcd performed.

    `labels` are those that bcd set, and `taints` the requested ones that the Node had. `uid` identifies that Node,
    or is "" if unknown.
    """

    api_server: str
    pin: str
    node: str
    labels: Mapping[str, str] = {}
    taints: tuple[Taint, ...] = ()
    uid: str = ""
