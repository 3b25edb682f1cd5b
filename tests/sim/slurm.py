# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Stand-ins for scontrol and squeue, for a host that is the one node of its own Slurm cluster.

    slurm.install(host.tree, "gpu-01", jobs={"7": 3})  # job 7 ends after squeue has listed it 3 times; None: never
    slurm.change(host.tree, drain=True, reason="bad fan")  # or up=False for slurmctld, slurmd=False for slurmd
    slurm.change(host.tree, peers=[{"name": "gpu-02", "drain": True}])  # more nodes to list, by their differences
    slurm.node(host.tree)["killed"]  # the jobs that a reboot ended

A reboot sets the node DOWN, as Slurm 22.05 does. tests/real/slurm compares this with the real programs.
"""

from __future__ import annotations

from typing import Any

from . import standins
from .machine import keep, read, state

Answer = tuple[int, str, str]
STATE = "/var/lib/sim/slurm.json"
INVALID_STATE = (1, "", "slurm_update error: Invalid node state specified\n")


def install(root: str, name: str, **fields: Any) -> None:
    """Make the host an idle Slurm node, with `fields` changed."""
    standins.install(root, ("slurmd", "scontrol", "squeue"))
    idle = {"up": True, "slurmd": True, "drain": False, "down": False, "reason": "", "jobs": {}, "killed": []}
    keep(root, STATE, {"name": name, "boot": _boot_id(root), **idle, **fields})


def node(root: str) -> dict[str, Any]:
    """Return the node, after slurmctld has noticed any reboot."""
    found = state(root, STATE)
    if found["boot"] != _boot_id(root) and found["slurmd"]:
        found.update(boot=_boot_id(root), down=True, killed=[*found["killed"], *found["jobs"]], jobs={})
        found["reason"] = found["reason"] or "Node unexpectedly rebooted"
        keep(root, STATE, found)
    return found


def change(root: str, **fields: Any) -> None:
    keep(root, STATE, {**node(root), **fields})


def scontrol(root: str, argv: list[str]) -> Answer:
    """scontrol ping, show aliases, show config, show node NAME and update."""
    found = node(root)
    words = [word for word in argv if not word.startswith("--")]
    if words == ["show", "aliases"]:
        return 0, f"{found['name']}\n", ""
    if words == ["ping"]:
        return int(not found["up"]), f"Slurmctld(primary) at controller is {'UP' if found['up'] else 'DOWN'}\n", ""
    if not found["up"]:
        return 1, "", "slurm_load_node error: Unable to contact slurm controller (connect failure)\n"
    if words == ["show", "config"]:
        return 0, f"HASH_VAL                = {'Match' if found.get('same_conf') else 'Different'}\n", ""
    if words == ["show", "node", found["name"]]:
        return 0, _show(found), ""
    if words == ["show", "nodes"]:
        return 0, "".join(_show({**found, **peer}) for peer in ({}, *found.get("peers", ()))), ""
    if words[:2] == ["update", f"nodename={found['name']}"]:
        return _update(root, found, dict(word.split("=", 1) for word in words[2:]))
    return 1, "", f"scontrol: the simulator does not know {argv}\n"


def squeue(root: str, argv: list[str]) -> Answer:
    """squeue --format=%A or --format=%S for the node."""
    jobs = {job: left for job, left in node(root)["jobs"].items() if left != 0}
    if "--format=%S" in argv:
        return 0, f"{node(root).get('jobs_started', 1790000001)}\n" * len(jobs), ""
    change(root, jobs={job: left and left - 1 for job, left in jobs.items()})
    return 0, "".join(f"{job}\n" for job in jobs), ""


def _boot_id(root: str) -> str | None:
    return read(root, "/proc/sys/kernel/random/boot_id")


def _show(found: dict[str, Any]) -> str:
    base = "DOWN" if found["down"] else "MIXED" if any(left != 0 for left in found["jobs"].values()) else "IDLE"
    flags = "+DRAIN" * found["drain"] + "+NOT_RESPONDING" * (not found["slurmd"])
    reason = f"   Reason={found['reason']} [root@1790000000]\n" if found["reason"] else ""
    return (
        f"NodeName={found['name']} Arch=x86_64 CoresPerSocket=1\n"
        f"   Gres={found.get('gres') or '(null)'}\n"
        f"   State={base}{flags} ThreadsPerCore=1 TmpDisk=0 Weight=1 Owner=N/A MCS_label=N/A\n"
        f"   Partitions={found.get('partitions', 'main')} \n"
        f"   BootTime=1790000000 SlurmdStartTime={found.get('started', 1790000000)}\n{reason}\n"
    )


def _update(root: str, found: dict[str, Any], changes: dict[str, str]) -> Answer:
    wanted = changes["state"]
    if wanted in {"drain", "down"}:
        change(root, **{wanted: True}, reason=changes["reason"])
    elif wanted == "resume" and (found["drain"] or found["down"]):
        change(root, drain=False, down=False, reason="")
    elif wanted == "undrain":
        change(root, drain=False, reason=found["reason"] if found["down"] else "")
    else:
        return INVALID_STATE
    return 0, "", ""
