# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The cases of test_result_keys.py. A host's cases run in order, so each starts from what the earlier ones left."""

from __future__ import annotations

from pathlib import Path
from typing import Any, NamedTuple

from tests.compat.hosts import GPU0, GPU1
from tests.sim import slurm
from tests.sim.host import SimulatedHost


class Task(NamedTuple):
    """A module with its options."""

    module: str
    options: dict[str, Any]
    shows: str  # a key of today's result, which shows that the case is the intended one
    since: str = "0.1.0"  # the first release with this module and these options
    check_mode: bool = False


class Spec(NamedTuple):
    """A NodeSpec for a host."""

    host: str
    spec: dict[str, Any]
    shows: str
    since: str = "1.3.0"


PROFILES = {"plain": "debian", "gpu": "h100", "busy": "h100", "bare": "h100-bare", "sick": "h100"}
JOB = {"allocation_id": "job", "binding": "BINDING_HOLD", "devices": [{"id": GPU0}]}
EDITED = {**JOB, "env": ["RANK=1"]}
RIVAL = {**JOB, "allocation_id": "rival"}
OTHER = {**JOB, "allocation_id": "other", "devices": [{"id": GPU1}]}
SLICE = {**JOB, "allocation_id": "slice", "devices": [{"id": f"{GPU1}/gi1/ci0", "device_class": "gpu.mig"}]}
SYSCTL = {"sysctl": {"vm.swappiness": 10}}
ISOLATED = {"cpu": {"isolate": "2-3"}}
BOTH = {**SYSCTL, **ISOLATED}
MIG = {"layout": "all-3g.40gb"}
TOOLKIT = {"container-toolkit": {}}  # without it, every hold has advice
DRIVER = {"branch": "580"}
PASSTHROUGH = {"gpus": [{"select": {"index": 0}}]}
CLUSTER = {"api_server": "https://127.0.0.1:1", "ca_cert_sha256": "ab" * 32}  # config.toml does not allow it


def prepare(tree: Path) -> None:
    """Make a busy or sick host a Slurm node with a process on GPU 0, an Xid on GPU 1, and a failing update-grub."""
    if tree.name not in ("busy-01", "sick-01"):
        return
    host = SimulatedHost(str(tree))
    slurm.install(host.tree, tree.name)
    host.write("/etc/slurm/slurm.conf", "GresTypes=gpu\n")
    host.write("/etc/systemd/system/slurmd.service", "[Service]\nExecStart=/usr/sbin/slurmd\n")
    with host.gpus() as gpus:
        gpus.occupy(0)
        address = gpus.cards[1].pci[4:-2].lower()
    host.write("/dev/kmsg", f"4,1,1,-;NVRM: Xid (PCI:{address}): 79, pid=1, name=python, Error\n")
    host.fault({"program": "update-grub", "do": "fail", "rc": 1, "err": "No space left on device"})


TASKS = {
    "plain": {
        "a pending reboot": Task("iommu", {}, ".pending[].reason"),
        "a predicted change": Task("sysctl", {"values": SYSCTL["sysctl"]}, ".diff[].after", check_mode=True),
        "refused settings": Task("sysctl", {"values": {"no such": 1}}, ".reason"),
        "gathered settings": Task("hugepages", {"state": "gathered"}, ".gathered", "1.0.0"),
        "kernel arguments": Task("kernel_arguments", {"arguments": ["nosmt"]}, ".pending[].reason", "1.1.0"),
        "an option of a built-in module": Task("kernel_modules", {"options": {"ext4": "a=1"}}, ".advice"),
        "a forbidden cluster": Task("k8s_join", CLUSTER, ".refused_by_config"),
        "a plan": Task("host_plan", {"units": BOTH}, ".units[cpu].steps[].done"),
        "a section": Task("host_section", {"units": BOTH, "generation": 2}, ".units[cpu].pending[].reason"),
        "a refused unit": Task("host_section", {"units": {**BOTH, "sysctl": {"no such": 1}}}, ".units[sysctl].reason"),
        "a removal": Task("host_section", {"units": ISOLATED, "generation": 3}, ".units[sysctl].advice"),
        "a planned rollout": Task("rollout_state", {"state": "planned", "units": SYSCTL}, ".rollout", "1.1.0"),
        "a section before it": Task("host_section", {"units": BOTH}, ".units[sysctl].pending[].by_rollout", "1.1.0"),
        "a rollout": Task("rollout_state", {"state": "applying", "drained": True}, ".rollout.phase", "1.0.0"),
        "a failed rollout": Task("rollout_state", {"state": "failed", "reason": "Bad."}, ".rollout.reason", "1.0.0"),
        "a status after it": Task("host_status", {}, ".rollout.message"),
    },
    "gpu": {
        "a driver": Task("nvidia_driver", DRIVER, ".steps[].done"),
        "an ignored setting": Task(
            "container_toolkit", {"runtimes": [], "default_runtime": True}, ".advice", "1.4.0", check_mode=True
        ),
        "a toolkit": Task("container_toolkit", {}, ".steps[].done"),
        "no NVSwitch": Task("fabric_manager", {}, ".notes"),
        "a verification": Task("gpu_verify", {}, ".checks", "1.0.0"),
        "a predicted layout": Task("mig_layout", MIG, ".planned_gpus", check_mode=True),
        "gathered layouts": Task("mig_layout", {"state": "gathered"}, ".gpus[].uuid"),
        "a predicted hold": Task("cdi_holds", {"assignments": [JOB]}, ".steps[].done", check_mode=True),
        "bound and failed holds": Task("cdi_holds", {"assignments": [JOB, RIVAL]}, ".failures[rival].reason"),
        "an edited hold": Task("cdi_holds", {"assignments": [EDITED]}, ".advice"),
        "a layout under a hold": Task("mig_layout", MIG, ".blocked_by"),
        "passthrough without an IOMMU": Task("vfio", PASSTHROUGH, ".reason", "1.0.0"),
        "facts": Task("host_info", {"availability": True}, ".ansible_facts.bcd.gpus[].uuid"),
        "a status with holds": Task("host_status", {}, ".holds[job].devices"),
        "an adoption": Task("host_gather", {}, ".units.nvidia-driver", "1.0.0"),
        "refused holds": Task("cdi_holds", {"assignments": [JOB, JOB]}, ".reason"),
        "a release": Task("cdi_holds", {"assignments": []}, ".events[].body"),
    },
    "busy": {
        "sharing under a process": Task("gpu_sharing", {"mode": "mps", "replicas": 2}, ".pending[].reason"),
        "a disruption limit": Task("gpu_settings", {"ecc": False, "max_disruption": "none"}, ".pending[].reason"),
        "a failed step": Task("cpu", ISOLATED["cpu"], ".retryable"),
        "GPUs for Slurm": Task("slurm_gres", {}, ".steps[].done", "1.0.0"),
        "a sick GPU": Task("gpu_health", {}, ".findings[].verdict", "1.0.0"),
        "a drain": Task("slurm_node", {"state": "drained"}, ".steps[].done", "1.0.0"),
        "a sick host's section": Task("host_section", {"units": SYSCTL}, ".health", "1.0.0"),
        "a sick host's status": Task("host_status", {}, ".health", "1.0.0"),
    },
}
# Installations, and modules that Ansible has to build, which takes seconds for each.
SLOW_TASKS = {
    "bare": {
        "an image": Task(
            "sysctl", {"values": SYSCTL["sysctl"], "target": "image"}, ".deferred", "1.2.0", check_mode=True
        ),
        "a predicted installation": Task(
            "host_plan", {"units": {"nvidia-driver": DRIVER, "gpu-settings": {"ecc": True}}}, ".todo"
        ),
        "holds without a driver": Task("cdi_holds", {"assignments": [JOB]}, ".pending[].reason"),
        "an installation": Task("nvidia_driver", DRIVER, ".steps[].done"),
        "Fabric Manager": Task("fabric_manager", {"hold_kernel": False}, ".advice", "1.3.0"),
        "passthrough": Task("host_plan", {"units": {"iommu": {}, "vfio": PASSTHROUGH}}, ".units[vfio].state", "1.0.0"),
        "root's configuration": Task("host_config", {"host_units": False}, ".pins"),
        "a forbidden section": Task("host_section", {"units": SYSCTL}, ".units[sysctl].refused_by_config"),
    },
    "sick": {
        "a diagnosis": Task("host_doctor", {}, ".findings"),
        "a host outside Kubernetes": Task("kube_node", {"state": "cordoned"}, ".cordoned_by"),
        "a monitored host": Task("gpu_health", {"fail_on": "never"}, ".findings[].verdict", "1.0.0"),
        "a reset under a process": Task("gpu_reset", {"gpus": [GPU0]}, ".reason", "1.0.0"),
        "a reset": Task("gpu_reset", {"gpus": [GPU1]}, ".steps[].done", "1.0.0"),
        "a power limit": Task("gpu_settings", {"power_limit_watts": 500}, ".steps[].done"),
        "the same after a boot": Task("host_reapply", {"rebooted_for": ["cpu"]}, ".units", "1.0.0"),
    },
}

# Each is one run of a playbook.
SPECS = [
    (
        "plan",
        {"a plan": Spec("gpu", {"host": BOTH, "devices": [JOB]}, ".sections.devices.steps[].done")},
    ),
    (
        "converge",
        {
            "a pending reboot": Spec("plain", {"generation": 2, "host": ISOLATED}, ".conditions[].reason"),
            "both sections": Spec("gpu", {"generation": 1, "host": TOOLKIT, "devices": [JOB]}, ".holds[job].devices"),
            "a failure and waits": Spec(
                "busy",
                {"host": {**ISOLATED, "mig-layout": MIG}, "devices": [SLICE]},
                ".sections.host.units[cpu].reason",
            ),
        },
    ),
    (
        "converge",
        {
            "an older generation": Spec("plain", {"generation": 1, "host": SYSCTL}, ".sections.host.reason"),
            "an edited hold beside a new one": Spec("gpu", {"devices": [EDITED, OTHER]}, ".sections.devices.advice"),
            "an acknowledgement": Spec("busy", {"acknowledge": []}, ".events"),
        },
    ),
    (
        "converge",
        {
            "an invalid spec": Spec("plain", {"generation": "soon"}, ".error.reason"),
            "a complete spec": Spec(
                "gpu",
                {"generation": 2, "complete": True, "devices": [EDITED, RIVAL]},
                ".sections.devices.failures[job].reason",
                "1.4.0",
            ),
        },
    ),
]

# Keys that were part of a wrong result, with the release that corrected it.
CORRECTED = {
    "facts: .ansible_facts.bcd.fabric.": "1.0.0",  # this host has no fabric
    "an adoption: .units.container-toolkit.": "1.2.0",  # this host has the default settings
    "sharing under a process: .conditions[].": "1.3.0",  # MPSDown, although MPS was never set up
}
