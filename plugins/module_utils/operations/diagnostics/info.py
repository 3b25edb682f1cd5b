# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Gather a host's facts, for the host_info module and for the inventory after a pass."""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Mapping
from functools import cached_property
from typing import Any

from ...converge.session import needs_helper
from ...engine import host as machine
from ...engine.host import Host
from ...engine.predicted_host import deferred
from ...engine.state_files import StateFiles
from ...errors import BcdError, StepFailed, Unreadable
from ...holds.assignment import KUBERNETES
from ...holds.kubernetes_releases import RELEASES_FILE
from ...holds.probe import read_held
from ...holds.state import Held, Release
from ...nvidia.claims import CDI, RECORDS, RELEASING, SPEC, Hold, read_pending_releases
from ...nvidia.smi import per_gpu
from ...system.boot.probe import detect_loader
from ...system.kernel.modules import running_release
from ...system.kubernetes.cordon import node_facts
from ...system.kubernetes.kubelet import PROGRAM, Kubelet, find_kubelet
from ...system.kubernetes.model import KUBELET_CONF, KUBELET_CONFIG, SERVICE, Joined
from ...system.kubernetes.probe import read_cluster
from ...system.machine import cpu, hugepages, iommu, numa
from ...system.maintenance.rollout_plan import mark_facts, read_mark
from ...system.maintenance.rollout_record import read_record, record_facts
from ...system.slurm.probe import slurm_facts
from ...system.systemd.model import SYSTEM_STATE_QUERY, SYSTEMD_RUN_DIR, Service
from ...system.systemd.probe import has_unit, probe_service
from ...tenants.account import read_tenants
from ...units.k8s_join.swap.probe import kubelet_allows_swap
from ..helper_client.client import call_helper
from .gpu_facts import ReadErrors, capabilities, driver, fabric, gpus, runtimes
from .labels import discover_labels
from .next_boot import next_boot_facts, next_kernel_facts

PARTIAL_FACTS = frozenset(("gpus", "kubelet", "labels"))  # these also return an error for each unreadable part

SCHEDULED = "/run/systemd/shutdown/scheduled"  # written by shutdown(8) as NAME=value lines
NOLOGIN = "/run/nologin"  # also exists during boot

LAYOUT_FACTS = ("distribution", "kubeconfig", "root_dir", "runtime_socket")


class FactContext:
    """The inputs of one inventory. The query that several facts share runs once."""

    def __init__(self, host: Host, records: StateFiles) -> None:
        self.host = host
        self.records = records

    @cached_property
    def rows(self) -> Any:
        """Every GPU with its nvidia-smi row, or a value that raises the query's error when it is used."""
        return deferred(per_gpu.query_gpu_rows, self.host)


FactReader = Callable[[FactContext], Any]


def info_result(availability: bool = False, labels: bool = False, host: Host | None = None) -> dict[str, Any]:
    """Return the facts as root sees them, directly or through the helper, or else as this account sees them.

    `availability` and `labels` add the facts AVAILABILITY and LABELS, which are never requested from the helper.
    """
    optional: dict[str, FactReader] = {}
    if availability:
        optional.update(AVAILABILITY)
    if labels:
        optional.update(LABELS)
    host = host or machine.open_machine()
    records = StateFiles(host)
    helper_errors: list[str] = []
    try:
        if needs_helper():
            facts = call_helper("host.info")["ansible_facts"]["bcd"]
            return _result(facts, inventory(host, records, optional))
    except BcdError as error:  # still report everything that does not need root
        helper_errors = [f"helper: {error.message}"]
    facts = inventory(host, records, {**FACTS, **optional})
    return _result({**facts, "unreadable": helper_errors + facts["unreadable"]}, {})


def _result(facts: dict[str, Any], more: dict[str, Any]) -> dict[str, Any]:
    unreadable = [*facts["unreadable"], *more.get("unreadable", ())]
    denied = [*facts.get("denied", ()), *more.get("denied", ())]
    return {"changed": False, "ansible_facts": {"bcd": {**facts, **more, "unreadable": unreadable, "denied": denied}}}


def inventory(host: Host, records: StateFiles, readers: Mapping[str, FactReader] | None = None) -> dict[str, Any]:
    """Return the facts by name. An unreadable fact, or part of one, is None and is explained in `unreadable`."""
    context = FactContext(host, records)
    facts: dict[str, Any] = {}
    unreadable: list[str] = []
    denied: list[str] = []
    for name, read in (FACTS if readers is None else readers).items():
        try:
            value = read(context)
            facts[name], parts = value if name in PARTIAL_FACTS else (value, ())
            unreadable += parts
        except BcdError as error:
            facts[name] = None
            unreadable.append(f"{name}: {error.message}")
            if isinstance(error, Unreadable) and error.denied:
                denied.append(name)
    return {**facts, "unreadable": unreadable, "denied": denied}


def _gpus(context: FactContext) -> Any:
    if not context.rows:
        return [], ()

    return gpus(context.host, context.rows, context.records.applied)


def _capabilities(context: FactContext) -> list[str]:
    """Return the host's capabilities, or none if nvidia-smi fails. The `gpus` fact reports that error."""

    try:
        return capabilities(context.host, context.rows)
    except BcdError:
        return []


FACTS: dict[str, FactReader] = {
    "kernel": lambda context: running_release(context.host),
    "boot_id": lambda context: context.host.boot_id(),
    "cpu": lambda context: cpu(context.host),
    "numa": lambda context: numa(context.host),
    "hugepages": lambda context: hugepages(context.host),
    "iommu": lambda context: iommu(context.host),
    "boot_loader": lambda context: detect_loader(context.host).kind,
    "driver": lambda context: driver(context.host),
    "fabric": lambda context: fabric(context.host, context.rows),
    "gpus": _gpus,
    "holds": lambda context: hold_facts(context.host),
    "runtimes": lambda context: runtimes(context.host),
    "kubelet": lambda context: kubelet_facts(context.host),
    "capabilities": _capabilities,
    "applied": lambda context: sorted(context.records.applied()),
    "predates_discovery": lambda context: context.records.asked().predates_discovery,
    "reboot_required": lambda context: bool(context.records.reboot_reasons()),
    "reboot_reasons": lambda context: context.records.reboot_reasons(),
    "ineffective_reboots": lambda context: context.records.ineffective_reboots(),
    "rebooted_for": lambda context: context.records.rebooted_for(),
}


def _tenant_facts(context: FactContext) -> list[dict[str, Any]]:
    from ...tenants.origins import Origins  # like the sources, not for a converged pass

    origins = Origins(context.host)
    return [origins.locate(tenant).facts() for tenant in read_tenants(context.host)]


# Gathered only on request, because they query the API server, the kubelet or slurmctld.
AVAILABILITY: dict[str, FactReader] = {
    "going_down": lambda context: going_down(context.host),
    "node": lambda context: node_facts(context.host),
    "next_boot": lambda context: next_boot_facts(context.host),
    "next_kernel": lambda context: next_kernel_facts(context.host),
    "slurm_node": lambda context: slurm_facts(context.host),
    "tenants": _tenant_facts,
    "rollout": lambda context: record_facts(read_record(context.host)),
    "rollout_planned": lambda context: mark_facts(read_mark(context.host)),
}
LABELS: dict[str, FactReader] = {"labels": lambda context: discover_labels(context.host)}


def going_down(host: Host) -> str:
    """Return why the host is about to shut down, or "" if it is not."""
    schedule = dict(line.partition("=")[::2] for line in (host.read(SCHEDULED) or "").splitlines())
    mode = schedule.get("MODE", "")
    if schedule and not mode.startswith("dry-"):  # shutdown -k only warns
        return f"a {mode or 'shutdown'} is scheduled ({SCHEDULED})"
    text = " ".join((host.read(NOLOGIN) or "").split())
    if "going down" in text:
        return f"{NOLOGIN} contains: {text}"
    if host.exists(SYSTEMD_RUN_DIR) and host.ask(SYSTEM_STATE_QUERY).out.strip() == "stopping":
        return "systemd is shutting down"
    return ""


def hold_facts(host: Host) -> list[dict[str, Any]]:
    """Return every hold and pending release. An unreadable one claims every GPU and has a `fault`."""
    live = _live_holds(host)
    pending = {hold.allocation: hold for hold in read_pending_releases(host)}
    recorded = _recorded_releases(host) if pending else {}
    return [
        *(_hold_fact(held, name in pending) for name, held in live.items()),
        *(_release_fact(hold, recorded.get(name)) for name, hold in pending.items() if name not in live),
    ]


def _live_holds(host: Host) -> Mapping[str, Held]:
    if not any(map(SPEC.fullmatch, host.names(CDI))) and not host.names(RECORDS):
        return {}

    return read_held(host, host.uid() == 0)


def _hold_fact(held: Held, is_releasing: bool) -> dict[str, Any]:
    return {
        "allocation_id": held.allocation,
        "binding": None if held.error else held.binding,
        "devices": [device.id for device in held.devices],
        "generation": None if held.error else held.generation,
        "releasing": is_releasing,
        "fault": held.error or None,
    }


def _release_fact(hold: Hold, release: Release | None) -> dict[str, Any]:

    return {
        "allocation_id": hold.allocation,
        "binding": None if hold.error else KUBERNETES,
        "devices": list(hold.devices),
        "generation": release.generation if release else None,
        "releasing": True,
        "fault": hold.error or None,
    }


def _recorded_releases(host: Host) -> dict[str, Release]:
    """Return the pending releases by allocation. A damaged record is reported elsewhere."""

    try:
        return {release.allocation: release for release in RELEASES_FILE.parse(host.read(RELEASING) or "{}")}
    except StepFailed:
        return {}


def kubelet_facts(host: Host) -> tuple[dict[str, Any], tuple[str, ...]]:
    """Return the kubelet's facts, empty without a kubelet, and an error for each one that is unreadable.

    `certificate_expires` is in UTC, such as "2027-11-30T00:01:21Z". This queries systemd twice and the kubelet once.
    """
    errors = ReadErrors()
    kubelet = errors.attempt("kubelet.distribution", find_kubelet, host)
    known = kubelet or Kubelet("", KUBELET_CONF)
    program = host.which(PROGRAM) is not None
    member = errors.attempt("kubelet.joined", host.exists, known.kubeconfig) if known.kubeconfig else False
    service = next((name for name in known.services if has_unit(host, name)), "")
    if not (program or member or service or known.pid or errors.messages):
        return {}, ()
    unit = errors.attempt("kubelet.active", probe_service, host, service or known.services[0])
    version = errors.attempt("kubelet.version", _kubelet_version, host) if program else None
    cluster = errors.attempt("kubelet.server", read_cluster, host, known) if member else None
    facts = {
        "installed": program or bool(known.pid) or service not in ("", SERVICE),
        "version": version,
        **_service_facts(unit, has_process=bool(known.pid)),
        "joined": member,
        **_membership(cluster),
        "swap_allowed": errors.attempt("kubelet.swap_allowed", _swap_allowed, host),
        **{name: getattr(kubelet, name, "") or None for name in LAYOUT_FACTS},
    }
    return facts, tuple(errors.messages)


def _service_facts(service: Service | None, has_process: bool) -> dict[str, bool | None]:
    if service is None:
        return {"active": has_process or None, "enabled": None}
    return {"active": has_process or service.runs, "enabled": service.enabled.startswith("enabled")}


def _kubelet_version(host: Host) -> str | None:
    """Return "1.31.4" from the output "Kubernetes v1.31.4"."""
    match = re.search(r"\bv(\d+\.\d+\.\d+\S*)", host.ask((PROGRAM, "--version")).out)
    return match.group(1) if match else None


def _membership(joined: Joined | None) -> dict[str, Any]:
    if joined is None:
        return {"server": None, "node": None, "ca_pins": None, "certificate_expires": None}
    expires = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(joined.expires)) if joined.expires else None
    return {
        "server": joined.server,
        "node": joined.node or None,
        "ca_pins": list(joined.pins),
        "certificate_expires": expires,
    }


def _swap_allowed(host: Host) -> bool | None:
    """Return whether the kubelet is configured to run with swap, or None if it has no configuration."""

    return None if host.read(KUBELET_CONFIG) is None else kubelet_allows_swap(host)
