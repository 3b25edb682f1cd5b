# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Build deterministic fleet reports of any size, with four pools, every state and every kind of GPU use.

The results have the shape that host_plan, cdi_holds and host_info return, and the collection builds the report.

usage: PYTHONPATH=.build python -m tests.browser.fleet_sample COUNT FILE    write the page for COUNT hosts to FILE

If FILE ends in .png, write a screenshot of their status instead. The README's picture is: 20 docs/report.png
"""

from __future__ import annotations

import copy
import sys
from collections.abc import Iterator
from datetime import datetime, timezone
from pathlib import Path
from typing import Any, NamedTuple

from playwright.sync_api import sync_playwright

from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.model import Kind, Tenant
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.report.document import fleet_document
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.report.history import run_record
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.report.host_facts import facts_from_info
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.report.page import render_page
from tests.browser import chromium
from tests.unit.report import patches

GIB = 1 << 30
AT = "2026-12-01 04:05 UTC"


class Pool(NamedTuple):
    name: str
    site: str
    kind: str
    units: tuple[str, ...]
    share: int  # of twenty hosts


SANDBOX = ("kernel-modules", "sysctl", "hugepages", "cpu", "iommu", "kernel-arguments", "vfio")
POOLS = (
    Pool("sandbox-fra", "fra", "vps-host", SANDBOX, 9),
    Pool("train-fra", "fra", "gpu-bare", ("sysctl", "nvidia-driver", "fabric-manager", "gpu-settings", "k8s-join"), 4),
    Pool("mig-ams", "ams", "gpu-mig", ("nvidia-driver", "mig-layout", "container-toolkit", "k8s-join"), 3),
    Pool("infer-ams", "ams", "gpu-shared", ("nvidia-driver", "gpu-sharing", "container-toolkit"), 4),
)
REBOOT = {
    "hugepages": "Node 0 has 61 of 64 pages of 1 GiB. To allocate the rest, reboot the node.",
    "cpu": "CPUs 4-63,68-127 are isolated from the next boot: reboot the node.",
    "iommu": "The IOMMU is enabled from the next boot (intel_iommu=on iommu=pt): reboot the node.",
}
DROP_IN = "# Written by bcd: local edits are replaced.\nvm.swappiness = {}\nnet.ipv4.ip_forward = 1\n"


def unit(name: str, state: str = "converged", **more: Any) -> dict[str, Any]:
    empty: dict[str, Any] = {key: [] for key in ("steps", "pending", "conditions", "notes", "diff")}
    return {"unit": name, "state": state, "changed": False, "reboot_required": False, **empty, **more}


def step(action: str, disruption: str = "none") -> dict[str, Any]:
    return {"action": action, "disruption": disruption, "done": False}


def waits(name: str, reason: str, message: str, **more: Any) -> dict[str, Any]:
    pending = [{"reason": reason, "message": f"{name}: {message}"}]
    return unit(name, "progressing", pending=pending, reboot_required=reason == "RebootRequired", **more)


def drifted(name: str, number: int) -> dict[str, Any]:
    """A unit with steps to take, and what they would change."""
    if name == "sysctl":
        path = "/etc/sysctl.d/90-bcd.conf"
        before, after = DROP_IN.format(60), DROP_IN.format(10)
        diff = [{"before_header": path, "after_header": path, "before": before, "after": after}]
        live = "/proc/sys/vm/swappiness"
        diff.append({"before_header": live, "after_header": live, "before": "60\n", "after": "10\n"})
        return unit(name, "progressing", steps=[step(f"write {path}"), step("set vm.swappiness to 10")], diff=diff)
    if name == "gpu-settings":
        action = f"set the power limit of GPU {number % 8} to 500 W (now: 700 W)"
        return unit(name, "progressing", steps=[step(action)])
    return unit(name, "progressing", steps=[step(f"start what {name} needs", "service")])


def units_of(pool: Pool, number: int) -> list[dict[str, Any]]:
    """The units of a host: most are converged, and each kind of trouble has its hosts."""
    kind = number * 7 % 50
    found = {name: unit(name) for name in pool.units}
    if pool.name == "sandbox-fra" and kind < 12:
        found.update({name: waits(name, "RebootRequired", REBOOT[name]) for name in ("hugepages", "cpu", "iommu")})
    if "sysctl" in found and kind in (13, 14, 15):
        found["sysctl"] = drifted("sysctl", number)
    if pool.name == "sandbox-fra" and kind == 16:
        message = (
            "sysctl: kernel.core_pattern is refused: it can name a program that the kernel runs as root: take it out"
        )
        found["sysctl"] = unit("sysctl", "failed", reason="Refused", retryable=False, msg=message)
    if pool.name == "train-fra" and kind in (20, 21, 22):
        found["gpu-settings"] = drifted("gpu-settings", number)
    if pool.name == "train-fra" and kind == 23:
        message = "fabric-manager: nvidia-fabricmanager.service does not start: see journalctl -u nvidia-fabricmanager"
        down = {"type": "FabricManagerDown", "status": "true", "reason": "NotRunning", "message": message}
        found["fabric-manager"] = unit(
            "fabric-manager", "progressing", reason="StepFailed", retryable=True, msg=message, conditions=[down]
        )
    if pool.name == "mig-ams" and number % 40 == 13:
        message = f"processes use {uuid(number, 0)}; it is repartitioned once they end: python3 ({4000 + number})"
        found["mig-layout"] = waits("mig-layout", "Busy", message)
    if "nvidia-driver" in found and kind == 30:
        found["nvidia-driver"] = waits(
            "nvidia-driver", "HeldBack", "a newer driver waits for max_disruption gpu (now: service)"
        )
    if "container-toolkit" in found and kind % 5 == 1:
        note = "no container runtime is installed: one that comes later is configured by the next pass"
        found["container-toolkit"]["notes"] = [note]
    if "k8s-join" in found and kind == 40:
        message = "the cluster does not answer at https://10.0.0.1:6443: look at its load balancer"
        found["k8s-join"] = waits("k8s-join", "NotReady", message)
    return list(found.values())


def plan_of(pool: Pool, number: int) -> dict[str, Any]:
    kind = number * 7 % 50
    if kind == 48:
        return {
            "unreachable": True,
            "msg": f"Failed to connect to the host via ssh: connect to host 10.1.{number % 250}.7 port 22: No route",
        }
    if kind == 49:
        return {"failed": True, "msg": "the module was killed", "rc": 137}
    units = units_of(pool, number)
    states = {each["state"] for each in units} - {"converged"}
    state = states.pop() if len(states) == 1 else "progressing" if states else "converged"
    messages = [
        each.get("msg") or each["pending"][0]["message"] for each in units if each.get("msg") or each["pending"]
    ]
    section: dict[str, Any] = {
        "state": state.upper(),
        "message": "; ".join(messages),
        "observed_generation": 41,
        "conditions": [],
    }
    reboot = any(each["reboot_required"] for each in units)
    return {"units": units, "section": section, "reboot_required": reboot, "health": health_of(pool, number)}


# -- host_info results


def uuid(host: int, gpu: int, part: int = 0) -> str:
    return f"{'MIG' if part else 'GPU'}-{host:08x}-{gpu:04x}-4a{part:02x}-8000-00000000{host:04x}"


def gpu_of(host: int, index: int, name: str, **more: Any) -> dict[str, Any]:
    return {
        "index": index,
        "uuid": uuid(host, index),
        "pci": f"00000000:{index + 1:02X}:00.0",
        "name": name,
        "mig_mode": "disabled",
        "layout": "off",
        "slices": None,
        "sharing": None,
        "mig_devices": [],
        "allocations": [],
        "processes": [],
        "holders": [],
        **more,
    }


def hold(number: int, devices: list[str], binding: str = "BINDING_CDI") -> dict[str, Any]:
    name = f"alloc_{number * 2654435761 % (1 << 32):08x}"
    return {
        "allocation_id": name,
        "binding": binding,
        "devices": devices,
        "generation": 41,
        "releasing": False,
        "fault": None,
    }


def whole(host: int, held: list[dict[str, Any]]) -> Iterator[dict[str, Any]]:
    """Eight whole H100, of which four have a tenant."""
    for index in range(8):
        mine: dict[str, Any] = {"mig_mode": None, "layout": None}
        if index < host % 9:
            held.append(hold(host * 64 + index // 4, [uuid(host, index)]))
            process = {"pid": 4000 + index, "name": "python3"}
            mine.update(allocations=[held[-1]["allocation_id"]], processes=[process])
            mine["holders"] = [
                {"pid": 4000 + index, "program": "python3"},
                {"pid": 911, "program": "nvidia-persistenced"},
            ]
        yield gpu_of(host, index, "NVIDIA H100 80GB HBM3", **mine)


SEVEN = tuple(
    (f"{size}g.{size}0gb", start, size) for start, size in ((0, 1), (1, 1), (2, 1), (3, 1), (4, 1), (5, 1), (6, 1))
)
MIXED = (("3g.40gb", 0, 4), ("2g.20gb", 4, 2), ("1g.10gb", 6, 1))


def parted(host: int, held: list[dict[str, Any]]) -> Iterator[dict[str, Any]]:
    """Eight H100 in MIG devices, some of which pods or tenants have."""
    for index in range(8):
        mixed = (host + index) % 3 == 0
        parts = []
        for number, (profile, start, size) in enumerate(MIXED if mixed else SEVEN):
            gi = number + 7
            parts.append(
                {"profile": profile, "gi": gi, "ci": 0, "start": start, "size": size, "uuid": uuid(host, index, gi)}
            )
            if (host + index * 3 + number) % 5 < 2:
                binding = "BINDING_KUBERNETES" if number % 2 else "BINDING_CDI"
                held.append(hold((host * 8 + index) * 8 + number, [f"{uuid(host, index)}/gi{gi}/ci0"], binding))
        mine = [each["allocation_id"] for each in held if each["devices"][0].startswith(uuid(host, index))]
        layout = "3g.40gb,2g.20gb,1g.10gb" if mixed else "1g.10gb:7"
        more: dict[str, Any] = {"mig_mode": "enabled", "layout": layout, "slices": 8, "mig_devices": parts}
        yield gpu_of(host, index, "NVIDIA H100 80GB HBM3", allocations=mine, **more)


def shared(host: int, held: list[dict[str, Any]]) -> Iterator[dict[str, Any]]:
    """Four L40S, each shared by ten through MPS."""
    for index in range(4):
        slots = range((host + index) % 7)
        mine = [hold((host * 4 + index) * 16 + slot, [f"{uuid(host, index)}/s{slot}"]) for slot in slots]
        held += mine
        more: dict[str, Any] = {"sharing": {"mode": "mps", "replicas": 10}, "mig_mode": None, "layout": None}
        yield gpu_of(host, index, "NVIDIA L40S", allocations=[each["allocation_id"] for each in mine], **more)


GPUS = {"train-fra": whole, "mig-ams": parted, "infer-ams": shared}


def tenant(kind: str, name: str, *devices: str) -> dict[str, Any]:
    """An item of the fact `tenants`. Without devices, it stands for a source that could not be read."""
    description = name if devices else "the pods that use GPUs cannot be determined (the kubelet does not respond)"
    return Tenant(Kind(kind), name, devices or None, description, not devices).facts()


def tenants_of(
    pool: Pool, host: int, gpus: list[dict[str, Any]], held: list[dict[str, Any]]
) -> Iterator[dict[str, Any]]:
    """The holds with their pods and processes. Some training hosts also have Slurm, a pod and a virtual machine."""
    for each in held:
        is_for_pods = each["binding"] == "BINDING_KUBERNETES"
        yield tenant("kubernetes_hold" if is_for_pods else "hold", each["allocation_id"], *each["devices"])
        if is_for_pods:
            yield tenant("pod", f"serving/model-{each['allocation_id'][-4:]}", *each["devices"])
    for gpu in gpus:
        yield from (tenant("process", f"{it['pid']} ({it['name']})", gpu["uuid"]) for it in gpu["processes"])
    if pool.name == "train-fra" and host % 9 < 3:
        yield tenant("slurm_job", "jobs 7007, 7012" if host % 2 else "no job", uuid(host, 2), uuid(host, 3))
        yield tenant("pod", "research/train-0", uuid(host, 4))
        for index, name in ((8, "vm-render-3"), (9, "")):
            ids = (f"0000:{index + 1:02x}:00.0", uuid(host, index))
            yield from (tenant("vfio", "vfio-pci", *ids), *([tenant("guest", name, *ids)] if name else ()))
    if pool.name == "infer-ams" and host % 20 == 17:
        yield tenant("pod", "unknown")


def health_of(pool: Pool, host: int) -> dict[str, Any] | None:
    """The health check of a host with GPUs. One training host in four has a sick GPU."""
    message = "Xid 48: an uncorrectable double bit error (DBE) has been detected"
    finding = {"code": "xid-48", "verdict": "reset", "uuid": uuid(host, 5), "pci": "0000:06:00.0", "message": message}
    findings = [{**finding, "count": 1}] if host % 20 == 11 else []
    return {"healthy": not findings, "findings": findings, "unreadable": []} if pool.name in GPUS else None


def facts_of(pool: Pool, number: int) -> dict[str, Any]:
    held: list[dict[str, Any]] = []
    gpus = list(GPUS[pool.name](number, held)) if pool.name in GPUS else []
    pages = {"total": 64, "free": 64 - number % 65, "surplus": 0}
    small = {"total": 1024, "free": 1024 - number % 900, "surplus": 0}
    pools = {"2Mi": small, "1Gi": pages} if pool.name == "sandbox-fra" else {}
    cpus = ("0-63", "64-127")
    numa = [{"id": node, "cpus": cpus[node], "memory": 256 * GIB, "hugepages": pools} for node in (0, 1)]
    facts = {
        "gpus": gpus,
        "holds": held,
        "tenants": list(tenants_of(pool, number, gpus, held)),
        "numa": numa,
        "kernel": "6.8.0-85-generic" if number % 5 else "6.8.0-79-generic",
        "driver": {"loaded": "580.95.05" if gpus else None},
        "reboot_required": False,
        "reboot_reasons": {},
        "unreadable": [],
    }
    return {"ansible_facts": {"bcd": facts}}


# -- host_status results


def patch_of(number: int) -> dict[str, Any]:
    """Most hosts have November's patch. The others drain, wait for their turn, or were taken out long ago."""
    place = number % 20
    november = patches.at("2026-11-01")
    if place == 10:
        message = "The Slurm node is drained: firmware update."
        taken_out = patches.watch("", cutoff=november, code="TakenOutByOthers", message=message)
        return patches.state(patches.finished("2026-09"), taken_out)
    day = "2026-10-24" if place in (0, 5, 9, 15) else "2026-11-24"
    files = [patches.record(patched_at=patches.at(day)), patches.watch("", cutoff=november)]
    if place == 9:
        files.append(patches.drain(f"Slurm job {7000 + number}", playbook="patch", settings=[]))
    return patches.state(*files)


def status_of(pool: Pool, number: int) -> dict[str, Any]:
    plan = plan_of(pool, number)
    if "units" not in plan:
        return plan
    facts = facts_from_info(facts_of(pool, number), "", plan["health"])
    state = plan["section"]["state"].lower()
    return {**plan, **facts, "state": state, "kept": "the last applied configuration", "patch": patch_of(number)}


# -- the fleet


def pool_of(number: int) -> Pool:
    place = number % 20
    for pool in POOLS:
        if place < pool.share:
            return pool
        place -= pool.share
    raise AssertionError("the shares add up to twenty")


def document_of(count: int, source: str = "plan") -> dict[str, Any]:
    """Return the document of a fleet with `count` hosts."""
    named = {f"{pool_of(number).name}-{number:03}": number for number in range(count)}
    result_of = plan_of if source == "plan" else status_of
    results = {name: result_of(pool_of(number), number) for name, number in named.items()}
    facts = {name: facts_of(pool_of(number), number) for name, number in named.items() if "units" in results[name]}
    places = {}
    for name, number in named.items():
        pool = pool_of(number)
        places[name] = {"pool": pool.name, "site": pool.site, "class": pool.kind}
    return dict(fleet_document(results, {}, facts, places, source))


def runs_of(document: dict[str, Any], count: int = 14) -> list[dict[str, Any]]:
    """Return `count` runs that end with the document's. In each earlier run, more hosts were progressing."""
    last = run_record(document, datetime(2026, 12, 1, 4, 5, 6, tzinfo=timezone.utc))
    runs = [last]
    for back in range(1, count):
        run = copy.deepcopy(runs[-1])
        run["at"] = f"2026-11-{31 - back:02}T04:05:{back:02}Z"
        run["source"] = "plan" if back % 3 else "status"
        names = sorted(
            name for name, host in run["hosts"].items() if host["state"] == "converged" and "sick" not in host
        )
        moved = names[back :: max(2, len(names) // 6 or 1)][:8]
        for name in moved:
            run["hosts"][name]["state"] = "progressing"
        run["summary"]["converged"] -= len(moved)
        run["summary"]["progressing"] += len(moved)
        runs.append(run)
    return runs[::-1]


def page_of(count: int) -> str:
    """The page of such a fleet."""
    document = document_of(count)
    return render_page(document, AT, runs_of(document))


def save_screenshot(html: str, path: str) -> None:
    """Save the top of a page as a picture."""
    with sync_playwright() as driver:
        browser = driver.chromium.launch(executable_path=chromium.found(), args=chromium.arguments())
        page = browser.new_page(viewport={"width": 1400, "height": 1345}, offline=True)
        page.set_content(html)
        page.screenshot(path=path)
        browser.close()


def main(argv: list[str]) -> int:
    if len(argv) != 2 or not argv[0].isdigit():
        print(__doc__, file=sys.stderr)
        return 64
    if argv[1].endswith(".png"):
        save_screenshot(render_page(document_of(int(argv[0]), "status"), AT), argv[1])
    else:
        Path(argv[1]).write_text(page_of(int(argv[0])), encoding="utf-8")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
