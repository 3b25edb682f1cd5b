# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A small control plane on ansible-runner: python control_plane.py INVENTORY

It configures the hosts sandbox-01 and gpu-01, binds and releases a hold on gpu-01, and acknowledges the events.
It changes both hosts, and replaces their units and gpu-01's holds. See ../control-planes.md.
"""

from __future__ import annotations

import json
import sys
import tempfile
from pathlib import Path
from typing import Any

import ansible_runner

SANDBOX = {
    "kernel-modules": {"load": ["kvm_intel", "vhost_net", "tun", "br_netfilter"], "options": {"kvm_intel": "nested=1"}},
    "sysctl": {"net.bridge.bridge-nf-call-iptables": 0, "net.bridge.bridge-nf-call-ip6tables": 0},
    "hugepages": {"pages1g": 64, "perNuma": True},
    "cpu": {"governor": "performance", "isolate": "4-63,68-127"},
}
GPU = {
    "nvidia-driver": {"branch": "580", "open": True},
    "fabric-manager": {},
    "mig-layout": {"layout": "all-1g.10gb"},
    "container-toolkit": {"cdi": True},
}


def send(inventory: Path, specs: dict[str, Any], playbook: str = "converge") -> dict[str, Any]:
    """Run converge or plan with each host's whole desired state, and return each host's NodeStatus."""
    with tempfile.TemporaryDirectory() as folder:  # it is private, and has no status of an earlier run
        requests = Path(folder, "specs")
        replies = Path(folder, "status")
        requests.mkdir()
        for host, spec in specs.items():
            (requests / f"{host}.json").write_text(json.dumps(spec), encoding="utf-8")
        run = ansible_runner.run(
            private_data_dir=folder,
            playbook=f"bettercompute.bcd.{playbook}",
            inventory=str(inventory),
            limit=",".join(specs),
            extravars={
                "bcd_node_spec_complete": True,
                "bcd_node_spec_dir": str(requests),
                "bcd_node_status_dir": str(replies),
            },
            quiet=True,
        )
        try:
            statuses = {host: json.loads((replies / f"{host}.json").read_bytes()) for host in specs}
        except FileNotFoundError as error:
            sys.exit(f"Ansible did not start on {Path(error.filename).stem}:\n{run.stdout.read()}")
    for status in statuses.values():
        show(status)
    return statuses


def show(status: dict[str, Any]) -> None:
    """Print a NodeStatus, and exit if the host failed."""
    print(f"{status['name']}: {status['state']}, observed generation {status['observed_generation']}")
    for condition in status["conditions"]:
        print(f"  condition {condition['type']}: {condition['reason']}")
    for event in status["events"] or []:
        print(f"  event {event['type']}: {json.loads(event['body']).get('allocation_id')}")
    if status["state"] not in ("CONVERGED", "PROGRESSING"):
        sys.exit(status["message"])


def wire(units: dict[str, Any]) -> list[dict[str, str]]:
    """Return a host section in its wire form."""
    return [{"unit": unit, "settings": json.dumps(units[unit])} for unit in sorted(units)]


def main(inventory: Path) -> None:
    """Send four requests. Each has all of the units, because a unit that a spec lacks is removed."""
    sandbox = {"generation": 1, "host": wire(SANDBOX)}
    gpu = {"generation": 1, "host": wire(GPU)}
    status = send(inventory, {"sandbox-01": sandbox, "gpu-01": gpu})["gpu-01"]
    if status["state"] != "CONVERGED":
        sys.exit(status["message"])
    if status["inventory"] is None:  # the host had this configuration already
        status = send(inventory, {"gpu-01": gpu}, "plan")["gpu-01"]
    hold = {
        "allocationId": "alloc_1",
        "binding": "BINDING_HOLD",
        "devices": status["inventory"]["gpus"][0]["atoms"][:1],
        "env": ["TEMPLATE={{ .Prompt }}", "ANSWER={{ 6 * 7 }}"],
    }
    for generation, devices in ((2, [hold]), (3, []), (3, [])):
        stored = [event["id"] for event in status["events"] or []]  # store the events before you acknowledge them
        spec = {**gpu, "generation": generation, "devices": devices, "acknowledge": stored}
        status = send(inventory, {"gpu-01": spec})["gpu-01"]


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    main(Path(sys.argv[1]).resolve())
