# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find out whether the host is a control node of Kubernetes or Slurm, and which of its control programs work."""

from __future__ import annotations

from contextlib import suppress
from typing import Any, NamedTuple

from ..engine.host import Host
from ..errors import BcdError
from ..system.kubernetes import cordon
from ..system.kubernetes.layouts import SNAP_DATA
from ..system.maintenance.pool_notes import KUBERNETES, SLURM
from ..system.maintenance.unverified import read_unverified
from ..system.processes import list_pids, read_cgroup, read_name
from ..system.slurm.probe import is_controller_down, is_named_controller
from ..system.systemd.boot import starts_at_boot

SLURMCTLD = "slurmctld"
STATIC_PODS = ("etcd", "kube-apiserver")
MANIFESTS = ("/etc/kubernetes/manifests", "/var/lib/rancher/rke2/agent/pod-manifests")
ROLE_LABELS = {
    "node-role.kubernetes.io/control-plane",
    "node-role.kubernetes.io/etcd",
    "node-role.kubernetes.io/master",  # older clusters
    "node-role.kubernetes.io/controlplane",  # RKE
    "node.k0sproject.io/role",
    "node.kubernetes.io/microk8s-controlplane",
}


class ControlService(NamedTuple):
    """A service that runs a program of the control plane on a host that has the file `needs`, and lacks `unless`."""

    service: str
    program: str
    needs: str
    unless: str = ""

    def is_expected(self, host: Host) -> bool:
        if not host.exists(self.needs) or (self.unless and host.exists(self.unless)):
            return False
        return starts_at_boot(host, f"{self.service}.service")


MICROK8S_LOCKS = f"{SNAP_DATA}/var/lock"
CONTROL_SERVICES = (
    ControlService("etcd", "etcd", "/etc/etcd.env"),  # kubespray's, which may run on a worker or without a kubelet
    ControlService("k3s", "k3s-server", "/var/lib/rancher/k3s/server/tls"),  # some sites give agents that name too
    ControlService("k0scontroller", "kube-apiserver", "/var/lib/k0s/pki"),  # by default, it has no Node
    ControlService("k0scontroller", "etcd", "/var/lib/k0s/etcd/member"),
    ControlService(
        "snap.microk8s.daemon-kubelite", "kubelite", f"{SNAP_DATA}/args/kubelite", f"{MICROK8S_LOCKS}/clustered.lock"
    ),
    ControlService(
        "snap.microk8s.daemon-k8s-dqlite",
        "k8s-dqlite",
        f"{SNAP_DATA}/args/k8s-dqlite",
        f"{MICROK8S_LOCKS}/no-k8s-dqlite",
    ),
)
KUBERNETES_PROGRAMS = {*STATIC_PODS, *(service.program for service in CONTROL_SERVICES)}


def control_facts(host: Host) -> dict[str, Any]:
    """Return the `scheduler` that the host controls and its `stopped` programs, or {} for any other host."""
    record = read_unverified(host)
    expected = _configured_programs(host)
    if record and "baseline" in record:
        expected.update(record["baseline"]["abilities"].get("control") or ())
    # The unit alone is no proof: Debian's slurm-wlm enables it on workers too.
    if starts_at_boot(host, f"{SLURMCTLD}.service") and is_named_controller(host):
        expected.add(SLURMCTLD)
    if _is_control_plane(host):
        scheduler = KUBERNETES
    elif SLURMCTLD in expected or SLURMCTLD in _running_programs(host):
        scheduler = SLURM
    else:
        return {}
    return {"scheduler": scheduler, "stopped": sorted(expected.difference(working_programs(host)))}


def working_programs(host: Host) -> list[str]:
    """Return the control programs that run. slurmctld counts only once it has loaded its state, and answers."""
    programs = _running_programs(host)
    if SLURMCTLD in programs and is_controller_down(host):
        programs.remove(SLURMCTLD)
    if programs and not _is_control_plane(host):  # an application may have an etcd of its own
        programs.difference_update(KUBERNETES_PROGRAMS)
    return sorted(programs)


def _configured_programs(host: Host) -> set[str]:
    """Return the programs of a Kubernetes control plane that the host starts at each boot."""
    pods = {name for name in STATIC_PODS for folder in MANIFESTS if host.exists(f"{folder}/{name}.yaml")}
    return pods | {service.program for service in CONTROL_SERVICES if service.is_expected(host)}


def _is_control_plane(host: Host) -> bool:
    """The host's files show the role even while the API server is down."""
    with suppress(BcdError):  # the fact `node` has the error
        node = cordon.probe(host, None).node
        if node and not ROLE_LABELS.isdisjoint(node.labels):
            return True
    return bool(_configured_programs(host))


def _running_programs(host: Host) -> set[str]:
    programs = set()
    for pid in list_pids(host):
        name = read_name(host, pid).removesuffix("-wlm")
        is_slurmctld = name == SLURMCTLD and not _is_in_pod_or_login(host, pid)
        if is_slurmctld or (name in KUBERNETES_PROGRAMS and _has_host_network(host, pid)):
            programs.add(name)
    return programs


def _is_in_pod_or_login(host: Host, pid: int) -> bool:
    """A drain moves a pod, and any user can choose a program's name."""
    cgroup = read_cgroup(host, pid)
    return bool(cgroup.pod or cgroup.user)


def _has_host_network(host: Host, pid: int) -> bool:
    """The control plane's programs have it. An application's etcd, which a drain moves away, has its pod's."""
    return host.link(f"/proc/{pid}/ns/net") == host.link("/proc/1/ns/net")
