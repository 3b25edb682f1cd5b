# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The facts by which a maintenance playbook judges a host."""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from typing import Any

from ..converge import reset_record
from ..converge.node_spec.desired import accepted_config, unit_names
from ..engine.host import Host
from ..engine.predicted_host import PredictedHost
from ..engine.state_files import StateFiles
from ..health.assessment import assess
from ..health.description import describe
from ..health.record import TEST
from ..nvidia import gpu_operator
from ..nvidia.clients import MIG_MANAGER_LABEL
from ..nvidia.driver import driver_gpus
from ..nvidia.gpu_users import mig_nodes
from ..nvidia.packages.waiting_kernel import waiting_kernel
from ..nvidia.site_commands import find_tuning_files
from ..operations.clients.addresses import find_proxies
from ..operations.clients.bystanders import find_running
from ..operations.clients.guests import find_guests
from ..operations.clients.model import Selection
from ..operations.clients.pause import find_clients
from ..operations.clients.pod_work import find_pod_work
from ..operations.clients.work import WorkSurvey
from ..operations.diagnostics.info import FactContext, FactReader, info_result, inventory
from ..system.boot.reboot_causes import newest_kernel, reboot_causes
from ..system.distribution import distribution
from ..system.kubernetes.kubelet import find_kubelet
from ..system.kubernetes.memory_manager import find_static_state
from ..system.kubernetes.node import jobs, with_declarations
from ..system.kubernetes.probe import find_cluster, pods
from ..system.maintenance import early_kernel, kept_drain, patch_record, patch_watch, pool_notes, unverified
from ..system.maintenance.declarations import Declarations
from ..system.maintenance.paused import read_pause
from ..system.maintenance.rollout_plan import read_mark
from ..system.maintenance.rollout_record import read_record
from ..system.packages.probe import probe_packages
from ..system.systemd.boot import starts_at_boot
from ..tenants.device_rules import describe_cut_off
from ..units.mig_layout.boot_service import SERVICE as MIG_SERVICE
from ..units.mig_layout.site import read_boot_conflicts
from .abilities import read_abilities
from .cdi_specs import fragile_cdi_specs
from .control_node import control_facts
from .early_build.files import FOLDER as BUILD_FOLDER
from .other_nodes import drained_by_others
from .update.rollback_advice import old_kernel_commands
from .usable import unusable


def probe_host(
    host: Host, selection: Selection, *, labels: bool = False, health: bool = False, diagnoses: bool = False
) -> dict[str, Any]:
    """Return the facts of host_info with `availability`, and those that only maintenance needs.

    `health` adds the findings and what the host can do. `diagnoses` adds the findings of a host that is out of service.
    """
    facts = info_result(True, labels, host)["ansible_facts"]["bcd"]
    readers = _common_readers(selection)
    if facts.get("node"):
        readers["has_job_pods"] = lambda context: _has_job_pods(context, selection.declarations)
    if diagnoses and (host.exists(unverified.PATH) or _is_quarantined(facts)):
        readers["findings"] = _findings
    is_replica = host.exists(pool_notes.FILE.path) and (facts.get("node") or facts.get("slurm_node"))
    if health and diagnoses and is_replica:  # so only a few hosts of a pool ask, and not during their maintenance
        readers["drained_nodes"] = lambda context: drained_by_others(context.host)
    if health:
        readers.update(_health_readers())
    more = inventory(host, StateFiles(host), readers)
    errors = {name: [*facts[name], *more[name]] for name in ("unreadable", "denied")}
    return {"ansible_facts": {"bcd": {**facts, **more, **errors}}}


def _common_readers(selection: Selection) -> dict[str, FactReader]:
    """Return the readers of the facts that every probe has."""
    return {
        "unverified": lambda context: unverified.read_unverified(context.host) or {},
        "patch": lambda context: patch_record.to_fields(patch_record.read_record(context.host)),
        "kept_drain": lambda context: list(kept_drain.FILE.read(context.host) or ()),
        "early_kernel": _early_kernel,
        "has_early_build": lambda context: context.host.exists(BUILD_FOLDER),
        "patch_watch": lambda context: list(patch_watch.FILE.read(context.host) or ()),
        "pool_notes": _pool_notes,
        "control": lambda context: control_facts(context.host),
        "old_kernel_commands": lambda context: old_kernel_commands(context.host),
        "memory_state": lambda context: find_static_state(context.host),
        "has_debs": lambda context: distribution(context.host).family == "debian",
        "pid_namespace": lambda context: context.host.link("/proc/self/ns/pid") or "",
        "open_reset": lambda context: bool(reset_record.read_record(context.host).gpus),
        "rollout_run": lambda context: rollout_run(context.host),
        "mig_returns": lambda context: _mig_returns_at_boot(context.host),
        "tuning_files": lambda context: find_tuning_files(context.host),
        "reload_harm": lambda context: describe_cut_off(context.host),
        "clients": lambda context: [client._asdict() for client in find_clients(context.host, selection)],
        "containers": lambda context: [it._asdict() for it in find_running(context.host, selection.declarations)],
        "proxies": lambda context: [it._asdict() for it in find_proxies(context.host)],
        "work": lambda context: read_work(context.host, selection.declarations, samples=False),
        "needs_sample": lambda context: WorkSurvey(context.host, selection.declarations).needs_sample,
        "guests": lambda context: [it._asdict() for it in find_guests(context.host)],
        "paused": lambda context: read_pause(context.host).names(),
    }


def read_work(host: Host, declarations: Declarations, *, samples: bool) -> list[dict[str, Any]]:
    """Return the fact `work`. Only with a sample does it have the programs that are jobs because they work."""
    return [work._asdict() for work in WorkSurvey(host, declarations).find_work(samples=samples)]


def _health_readers() -> dict[str, FactReader]:
    """Return the readers of the findings, of what the host can do, and of what its next boot changes."""
    return {
        "waiting_kernel": lambda context: waiting_kernel(context.host),
        "newest_kernel": lambda context: newest_kernel(context.host),
        "packages_digest": lambda context: _packages_digest(context.host),
        "accepted": lambda context: unit_names(accepted_config(context.host).host),
        "reboot_causes": lambda context: reboot_causes(context.host),
        "fragile_cdi_specs": lambda context: fragile_cdi_specs(context.host),
        "findings": _findings,
        "driver_fault": lambda context: assess(PredictedHost(context.host)).fault,
        "unusable": lambda context: unusable(context.host),
        "abilities": lambda context: read_abilities(context.host)._asdict(),
    }


def _early_kernel(context: FactContext) -> str:
    record = early_kernel.FILE.read(context.host)
    return record.release if record else ""


def _pool_notes(context: FactContext) -> dict[str, list[object]]:
    return {name: list(note) for name, note in (pool_notes.FILE.read(context.host) or {}).items()}


def _packages_digest(host: Host) -> str:
    """Return a digest of the installed packages during a patch, or else ""."""
    if patch_record.read_record(host).attempt.phase not in (patch_record.PATCHING, patch_record.PATCHED):
        return ""
    installed = probe_packages(host, ("*",), "patch").installed.values()
    builds = sorted(f"{package.name} {package.version}" for package in installed)
    return hashlib.sha256("\n".join(builds).encode()).hexdigest()


def _has_job_pods(context: FactContext, declarations: Declarations) -> bool:
    member = find_cluster(context.host, find_kubelet(context.host))
    listed = pods(context.host, member) if member else ()
    has_jobs = jobs(with_declarations(listed, *declarations))
    return bool(has_jobs or find_pod_work(context.host, listed, declarations, samples=False))


def _mig_returns_at_boot(host: Host) -> bool | None:
    """Return whether bcd, the site or the GPU Operator creates the MIG devices, or None if there are none.

    A boot destroys them, and so does a reload of the driver.
    """
    if not any(mig_nodes(host, gpu.minor) for gpu in driver_gpus(host) if gpu.minor is not None):
        return None
    if starts_at_boot(host, MIG_SERVICE) or read_boot_conflicts(host, manages_all_gpus=True):
        return True
    is_paused = any(entry.name == MIG_MANAGER_LABEL for entry in read_pause(host).entries)
    return is_paused or gpu_operator.is_active(host, gpu_operator.MIG_MANAGER)


def _is_quarantined(facts: Mapping[str, Any]) -> bool:
    node = facts.get("node") or {}
    slurm_node = facts.get("slurm_node") or {}
    return node.get("cordoned_by") == "health" or "health" in slurm_node.get("purposes", ())


def rollout_run(host: Host) -> dict[str, Any]:
    """Return the run that has `planned` a change of the host, and how its last rollout `returned` it to service."""
    mark = read_mark(host)
    record = read_record(host)
    return {"planned": mark.run if mark else "", "returned": (record and record.returned) or {}}


def _findings(context: FactContext) -> list[dict[str, Any]]:
    """Return the findings that call for an action, whether or not the host is monitored. Nothing is saved."""
    return [
        {
            "code": finding.code,
            "verdict": finding.verdict,
            "uuid": finding.uuid,
            "pci": finding.pci,
            "is_of_test": finding.source == TEST,
            "message": describe(finding),
        }
        for finding in assess(PredictedHost(context.host)).to_repair
    ]
