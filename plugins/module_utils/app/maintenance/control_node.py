# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find out whether the host is a control node of Kubernetes or Slurm, and which of its control programs work."""

from __future__ import annotations

import re
from contextlib import suppress
from typing import Any

from ...engine.host import Host
from ...errors import BcdError
from ...system.kubernetes import cordon
from ...system.maintenance.pool_notes import KUBERNETES, SLURM
from ...system.maintenance.unverified import read_unverified
from ...system.slurm.probe import is_controller_down, is_named_controller
from ...system.systemd.probe import is_enabled_by_link

SLURMCTLD = "slurmctld"
STATIC_PODS = ("etcd", "kube-apiserver")
MANIFESTS = "/etc/kubernetes/manifests"
# Older clusters have the last two.
ROLE_LABELS = {f"node-role.kubernetes.io/{role}" for role in ("control-plane", "etcd", "master", "controlplane")}
POD_OR_LOGIN = re.compile(r"kubepods|/user-[1-9]")  # a drain moves a pod, and any user can choose a program's name


def control_facts(host: Host) -> dict[str, Any]:
    """Return the `scheduler` that the host controls and its `stopped` programs, or {} for any other host."""
    record = read_unverified(host)
    expected = set(_static_pods(host))
    if record and "baseline" in record:
        expected.update(record["baseline"]["abilities"].get("control") or ())
    # The unit alone is no proof: Debian's slurm-wlm enables it on workers too.
    if is_enabled_by_link(host, f"{SLURMCTLD}.service") and is_named_controller(host):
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
        programs.difference_update(STATIC_PODS)
    return sorted(programs)


def _static_pods(host: Host) -> list[str]:
    return [name for name in STATIC_PODS if host.exists(f"{MANIFESTS}/{name}.yaml")]


def _is_control_plane(host: Host) -> bool:
    """kubeadm's manifests show the role even while the API server is down."""
    with suppress(BcdError):  # the fact `node` has the error
        node = cordon.probe(host, None).node
        if node and not ROLE_LABELS.isdisjoint(node.labels):
            return True
    return bool(_static_pods(host))


def _running_programs(host: Host) -> set[str]:
    programs = set()
    for pid in filter(str.isdecimal, host.names("/proc")):
        name = (host.read(f"/proc/{pid}/comm") or "").strip().removesuffix("-wlm")
        is_slurmctld = name == SLURMCTLD and not POD_OR_LOGIN.search(host.read(f"/proc/{pid}/cgroup") or "")
        if is_slurmctld or (name in STATIC_PODS and _has_host_network(host, pid)):
            programs.add(name)
    return programs


def _has_host_network(host: Host, pid: str) -> bool:
    """The control plane's programs have it. An application's etcd, which a drain moves away, has its pod's."""
    return host.link(f"/proc/{pid}/ns/net") == host.link("/proc/1/ns/net")
