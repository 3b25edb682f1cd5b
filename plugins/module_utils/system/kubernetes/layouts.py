# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Where each Kubernetes distribution keeps its kubelet's files, unless the site has moved them."""

from __future__ import annotations

from typing import NamedTuple

from .model import KUBELET_CONF, KUBELET_FLAGS, SERVICE

DEFAULT_ROOT = "/var/lib/kubelet"
SNAP_DATA = "/var/snap/microk8s/current"
SNAP_COMMON = "/var/snap/microk8s/common"
RANCHER_SOCKET = "/run/k3s/containerd/containerd.sock"  # RKE2 uses k3s's directory


class Layout(NamedTuple):
    """A distribution's defaults. `kubeconfig` and `root` may be relative to `data`, which the option data-dir moves.

    `marker` exists once the distribution has run here. `arguments` are the files with the kubelet's options, of which
    the last wins; a name that ends in ".d" is a directory of them. `embedded_in` has the names of the processes that
    run the kubelet inside themselves, and so do not show its command line.
    """

    name: str
    marker: str
    kubeconfig: str
    services: tuple[str, ...] = (SERVICE,)
    arguments: tuple[str, ...] = ()
    data: str = "/"
    root: str = DEFAULT_ROOT
    runtime_socket: str = "/run/containerd/containerd.sock"
    embedded_in: tuple[str, ...] = ()


def _rancher(name: str, services: tuple[str, ...], embedded_in: tuple[str, ...] = ()) -> Layout:
    data = f"/var/lib/rancher/{name}"
    config = f"/etc/rancher/{name}/config.yaml"
    units = (f"/etc/systemd/system/{service}{suffix}" for service in services for suffix in (".env", "", ".d"))
    arguments = (config, f"{config}.d", *units)
    kubeconfig = "agent/kubelet.kubeconfig"
    return Layout(
        name, f"{data}/agent", kubeconfig, services, arguments, data, DEFAULT_ROOT, RANCHER_SOCKET, embedded_in
    )


DROP_INS = f"/etc/systemd/system/{SERVICE}.d"
KUBESPRAY_FLAGS = "/etc/kubernetes/kubelet.env"
K0S_SERVICES = ("k0sworker.service", "k0scontroller.service")

KUBEADM = Layout(
    "kubeadm",
    KUBELET_CONF,
    KUBELET_CONF,
    arguments=(KUBELET_FLAGS, DROP_INS, "/etc/default/kubelet", "/etc/sysconfig/kubelet"),
)
UNKNOWN = KUBEADM._replace(name="unknown")
LAYOUTS = (
    Layout("kubespray", KUBESPRAY_FLAGS, KUBELET_CONF, arguments=(KUBESPRAY_FLAGS, DROP_INS)),
    KUBEADM,
    _rancher("rke2", ("rke2-agent.service", "rke2-server.service")),
    _rancher("k3s", ("k3s-agent.service", "k3s.service"), ("k3s-agent", "k3s-server")),
    Layout(
        "k0s",
        "/var/lib/k0s/pki",
        "kubelet.conf",
        K0S_SERVICES,
        tuple(f"/etc/systemd/system/{service}" for service in K0S_SERVICES),
        data="/var/lib/k0s",
        root="kubelet",
        runtime_socket="/run/k0s/containerd.sock",
    ),
    Layout(
        "microk8s",
        f"{SNAP_DATA}/credentials",
        f"{SNAP_DATA}/credentials/kubelet.config",
        ("snap.microk8s.daemon-kubelite.service",),
        (f"{SNAP_DATA}/args/kubelet",),
        root=f"{SNAP_COMMON}/var/lib/kubelet",
        runtime_socket=f"{SNAP_COMMON}/run/containerd.sock",
        embedded_in=("kubelite",),
    ),
    Layout(
        "eks",
        f"{DEFAULT_ROOT}/kubeconfig",
        f"{DEFAULT_ROOT}/kubeconfig",
        arguments=(DROP_INS, "/etc/eks/kubelet/environment"),
    ),
)
