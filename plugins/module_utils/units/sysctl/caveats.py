# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Report the parameters that Kubernetes overwrites, or that containers do not inherit."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from ...engine.host import Host
from ...engine.plan import PlanBuilder
from ...errors import BcdError, NotKnownYet, Unreadable
from ...system.kernel.parameters import Key, same_value

KUBELET_SOCKET = "/var/lib/kubelet/device-plugins/kubelet.sock"  # of every kubelet, whatever its --root-dir
RUNTIME_SIGNS = ("/run/docker.sock", "/run/libpod", KUBELET_SOCKET)

# The kubelet's setupKernelTunables. With protectKernelDefaults, another value keeps it from starting.
KUBELET_VALUES = {
    "vm.overcommit_memory": "1",
    "vm.panic_on_oom": "0",
    "kernel.panic": "10",
    "kernel.panic_on_oops": "1",
    "kernel.keys.root_maxkeys": "1000000",
    "kernel.keys.root_maxbytes": "25000000",
}
# The parameters that kube-proxy sets by default, and the setting with which it leaves each alone.
KUBE_PROXY_SETTINGS = {
    "net.netfilter.nf_conntrack_max": "maxPerCore: 0",
    "net.nf_conntrack_max": "maxPerCore: 0",
    "net.netfilter.nf_conntrack_tcp_timeout_established": "tcpEstablishedTimeout: 0s",
    "net.netfilter.nf_conntrack_tcp_timeout_close_wait": "tcpCloseWaitTimeout: 0s",
}
# The commonly tuned parameters that start from the kernel's default in a new network namespace. Others, such as
# tcp_rmem and tcp_congestion_control, are copied from the host.
NOT_INHERITED = (
    "net.core.somaxconn",
    "net.ipv4.ip_local_port_range",
    "net.ipv4.tcp_fin_timeout",
    "net.ipv4.tcp_keepalive_",
    "net.ipv4.tcp_max_syn_backlog",
    "net.ipv4.tcp_mtu_probing",
    "net.ipv4.tcp_slow_start_after_idle",
    "net.ipv4.tcp_tw_reuse",
)


class Caveats(NamedTuple):
    """The parts of the host that can defeat a parameter. Each is read only if one of the keys depends on it."""

    has_kubelet: bool = False
    runs_kubelet: bool = False  # its socket stays behind when it stops
    has_containers: bool = False


def probe_caveats(host: Host, keys: Sequence[Key]) -> Caveats:
    """Read the signs of a kubelet and of a container runtime."""
    concerns_kubernetes = any(key.name in KUBELET_VALUES or key.name in KUBE_PROXY_SETTINGS for key in keys)
    concerns_containers = any(key.name.startswith(NOT_INHERITED) for key in keys)
    has_kubelet = concerns_kubernetes and _is_visible(host, KUBELET_SOCKET)
    return Caveats(
        has_kubelet=has_kubelet,
        runs_kubelet=has_kubelet and any(map(_kubelet_replaces, keys)) and _runs_kubelet(host),
        has_containers=concerns_containers and any(_is_visible(host, path) for path in RUNTIME_SIGNS),
    )


def _kubelet_replaces(key: Key) -> bool:
    return key.name in KUBELET_VALUES and not same_value(key.value, KUBELET_VALUES[key.name])


def _runs_kubelet(host: Host) -> bool:
    from ...system.kubernetes.kubelet import find_kubelet  # not for a converged pass

    try:
        kubelet = find_kubelet(host)
    except (BcdError, NotKnownYet):
        return False
    return bool(kubelet and kubelet.pid)


def _is_visible(host: Host, path: str) -> bool:
    try:
        return host.exists(path)
    except (Unreadable, NotKnownYet):
        return False


def report_caveats(builder: PlanBuilder, keys: Sequence[Key], caveats: Caveats) -> None:
    """Wait for a value that is certainly lost. Where that depends on what bcd cannot see, advise."""
    if caveats.has_kubelet:
        _report_kubernetes(builder, keys, caveats.runs_kubelet)
    names = [key.name for key in keys if key.name.startswith(NOT_INHERITED)]
    if names and caveats.has_containers:
        builder.advise(
            f"Containers with their own network do not inherit {', '.join(names)}. If they need the same, use "
            "--sysctl, or a pod's securityContext.sysctls."
        )


def _report_kubernetes(builder: PlanBuilder, keys: Sequence[Key], runs_kubelet: bool) -> None:
    for key in keys:
        if _kubelet_replaces(key):
            message = (
                f"The kubelet needs {key.name} = {KUBELET_VALUES[key.name]}, and replaces {key.value} whenever it "
                "starts. Remove the parameter from this host's settings."
            )
            if runs_kubelet:
                builder.wait_for_site(message, in_spec="converged")
            else:
                builder.warn(message)
        elif key.name in KUBE_PROXY_SETTINGS:
            builder.advise(
                f"By default, kube-proxy overwrites {key.name} whenever it starts. If this node runs it, set "
                f"conntrack.{KUBE_PROXY_SETTINGS[key.name]} in its configuration."
            )
