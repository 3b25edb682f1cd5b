# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find what a kubelet needs before it can use resized pools."""

from __future__ import annotations

import json
from typing import Any, NamedTuple

from ...engine.host import Host
from ...engine.step import Step
from ...errors import BcdError, NotKnownYet
from ...system.kernel.page_pools import Node, Size, Wanted
from ...system.kubernetes.memory_manager import STATE_FILE, plan_deletion_at_boot

DEFAULT_ROOT = "/var/lib/kubelet"


class KubeletAdvice(NamedTuple):
    """Each text is a warning or "". `restart` goes with a change. `stale_state` lasts until the next boot."""

    restart: str = ""
    stale_state: str = ""
    boot_steps: tuple[Step, ...] = ()  # after which the kubelet starts at the next boot


def probe_kubelet(host: Host, wanted: Wanted, is_resizing: bool) -> KubeletAdvice:
    """Return the advice. While the pools stay as they are, only a state file at its usual place is noticed."""
    try:
        if wanted and (is_resizing or _is_stale(host, f"{DEFAULT_ROOT}/{STATE_FILE}", wanted, is_resizing)):
            return _advise(host, wanted, is_resizing)
    except (BcdError, NotKnownYet):
        pass
    return KubeletAdvice()


def _advise(host: Host, wanted: Wanted, is_resizing: bool) -> KubeletAdvice:
    from ...system.kubernetes.kubelet import find_kubelet, is_uninstalled  # not for a converged pass
    from ...system.processes import read_cgroup

    kubelet = find_kubelet(host)
    if kubelet is None:
        return KubeletAdvice()
    cgroup = read_cgroup(host, kubelet.pid).units if kubelet.pid else []
    known = [name for name in kubelet.services if name in cgroup]
    known += [name for name in kubelet.services if host.exists(f"/etc/systemd/system/{name}")]
    service = (*known, *kubelet.services)[0]
    path = f"{kubelet.root_dir}/{STATE_FILE}"
    if _is_stale(host, path, wanted, is_resizing) and not is_uninstalled(host, kubelet):
        return KubeletAdvice(
            stale_state=f"The kubelet's Static memory manager has recorded other pool sizes in {path}, so the kubelet "
            "cannot restart until the next boot has deleted that file. To restart it sooner, drain the node and "
            f"run: systemctl stop {service} && rm {path} && systemctl start {service}",
            boot_steps=tuple(plan_deletion_at_boot(host, path)),
        )
    if not kubelet.pid:
        return KubeletAdvice()
    return KubeletAdvice(
        restart="The kubelet counts huge pages only when it starts. For pods to see the new pools, run systemctl "
        f"restart {service}."
    )


def _is_stale(host: Host, path: str, wanted: Wanted, is_resizing: bool) -> bool:
    """Return whether the Static policy has recorded other pools. In an unknown format, any resize makes it stale."""
    text = host.read(path) or ""
    if "Static" not in text:
        return False
    try:
        nodes = json.loads(text)["machineState"]
        return any(
            _recorded_pages(nodes, size, node) != count for size in wanted for node, count in wanted[size].items()
        )
    except (ValueError, LookupError, TypeError, AttributeError):
        return is_resizing


def _recorded_pages(nodes: Any, size: Size, node: Node) -> int:
    tables = [state["memoryMap"] for number, state in nodes.items() if node is None or int(number) == node]
    total: int = sum(table.get(f"hugepages-{size.short}i", {}).get("total", 0) for table in tables)
    return total // (size.kib << 10)
