# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The metrics, from the history of passes and from the host, in Prometheus's text format."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import NamedTuple

from ...converge.maintenance_status import read_rollout
from ...engine.host import Host
from ...engine.predicted_host import is_known
from ...engine.state_files import StateFiles
from ...engine.state_format import PATCH_WATCH
from ...errors import BcdError, StepFailed
from ...health.assessment import is_monitored
from ...health.cap import read_marker
from ...health.record import Record, open_findings, read_record
from ...installation import VERSION
from ...nvidia import pci
from ...nvidia.console_cards import read_undriven_console
from ...nvidia.next_boot.check import check_next_boot
from ...nvidia.smi.per_gpu import query_gpu_rows
from ...system.maintenance import kept_drain, patch_record
from ...system.maintenance.future_dates import record_as_of, watch_as_of
from ...system.maintenance.rollout_status import PHASES, WAITING
from ...tenants.account import read_tenants
from ...tenants.model import HOLDS, UNKNOWN, Kind
from .history import RESULTS, History

Sample = tuple[Mapping[str, str], int]


class Family(NamedTuple):
    """One metric with the labels and value of each series. A counter ends in _total."""

    name: str
    help: str
    samples: Sequence[Sample]


def exposition(history: History, host: Host) -> str:
    """Return the text of the metrics file. A source that cannot be read is left out and shows in bcd_unreadable."""
    families = list(_passes(history))
    unreadable: list[Sample] = []
    for name, read in SOURCES.items():
        try:
            families += list(read(host))
            unreadable.append(({"source": name}, 0))
        except BcdError:
            unreadable.append(({"source": name}, 1))
    families.append(Family("bcd_unreadable", "Whether a source of metrics could not be read.", unreadable))
    return "".join(_render(family) for family in families if family.samples)


def _render(family: Family) -> str:
    name = family.name
    lines = [f"# HELP {name} {family.help}", f"# TYPE {name} {'counter' if name.endswith('_total') else 'gauge'}"]
    for labels, value in family.samples:
        pairs = ",".join(f'{key}="{_escape(text)}"' for key, text in labels.items())
        lines.append(f"{name}{{{pairs}}} {value}" if pairs else f"{name} {value}")
    return "\n".join(lines) + "\n"


def _escape(text: str) -> str:
    return text.encode("utf-8", "replace").decode().replace("\\", r"\\").replace('"', r"\"").replace("\n", r"\n")


def _passes(history: History) -> Iterator[Family]:
    sections = sorted(history.sections.items())
    by_result = [({"section": name, "result": result}, it, result) for name, it in sections for result in RESULTS]
    yield Family("bcd_info", "The version of the code that wrote this file.", [({"version": VERSION}, 1)])
    yield Family(
        "bcd_last_pass_timestamp_seconds",
        "When the last pass ended.",
        [({"section": name}, it["at"]) for name, it in sections],
    )
    yield Family(
        "bcd_last_success_timestamp_seconds",
        "When a pass last converged, or 0 if none has.",
        [({"section": name}, it["converged_at"]) for name, it in sections],
    )
    yield Family(
        "bcd_last_pass_result",
        "Whether the last pass had this result.",
        [(labels, int(it["result"] == result)) for labels, it, result in by_result],
    )
    yield Family(
        "bcd_passes_total",
        "Passes, by result.",
        [(labels, it["passes"].get(result, 0)) for labels, it, result in by_result],
    )
    yield Family(
        "bcd_unit_state",
        "Whether the unit's last pass left it in this state.",
        [
            ({"unit": unit, "state": state}, int(last == state))
            for unit, last in sorted(history.units.items())
            for state in RESULTS
        ],
    )
    yield Family(
        "bcd_condition",
        "A condition that is true.",
        [({"unit": unit, "type": kind}, 1) for unit, kinds in sorted(history.conditions.items()) for kind in kinds],
    )
    yield Family("bcd_agent_repairs_total", "Steps with which the agent has repaired drift.", [({}, history.repairs)])


def _reboot(host: Host) -> Iterator[Family]:
    required = bool(StateFiles(host).reboot_reasons())
    yield Family("bcd_reboot_required", "Whether a unit waits for a reboot.", [({}, int(required))])


def _next_boot(host: Host) -> Iterator[Family]:
    is_broken = bool(check_next_boot(host, is_quick=True).problems)
    yield Family("bcd_next_boot_broken", "Whether the default boot entry is known not to work.", [({}, int(is_broken))])


def _gpus(host: Host) -> Iterator[Family]:
    physical = [gpu for gpu in pci.gpus(host) if not gpu.is_on_vfio and not pci.is_virtual_function(host, gpu)]
    expected = set(physical).difference(read_undriven_console(host))
    try:
        seen = sum(is_known(row) for _gpu, row in query_gpu_rows(host))
    except BcdError:  # no driver, or no GPU responds
        seen = 0
    yield Family(
        "bcd_gpus_expected", "NVIDIA GPUs on the PCI bus, without those bound to vfio-pci.", [({}, len(expected))]
    )
    yield Family("bcd_gpus_seen", "GPUs that respond to nvidia-smi.", [({}, seen)])


def _holds(host: Host) -> Iterator[Family]:
    tenants = read_tenants(host, kinds=HOLDS, places=False)
    for tenant in tenants:
        if tenant.unreadable and tenant.name == UNKNOWN:  # one damaged file still counts as one hold
            raise StepFailed(tenant.description)
    releasing = {tenant.name for tenant in tenants if tenant.kind is Kind.RELEASE}
    held = {tenant.name for tenant in tenants} - releasing
    yield Family("bcd_holds", "Allocations that hold devices.", [({}, len(held))])
    yield Family("bcd_pending_releases", "Withdrawn holds that wait for pods to end.", [({}, len(releasing))])


def _health(host: Host) -> Iterator[Family]:
    monitored = is_monitored(host)
    record = read_record(host) if monitored else Record()
    findings = (*open_findings(record), *record.faults)
    series = sorted({(it.pci, it.uuid, it.code, it.verdict) for it in findings})
    yield Family("bcd_gpu_health_monitored", "Whether passes check the GPUs' health.", [({}, int(monitored))])
    capped = monitored and bool(read_marker(host).capped)
    yield Family(
        "bcd_health_cordon_capped", "Whether max_cordons keeps this sick host in service.", [({}, int(capped))]
    )
    yield Family(
        "bcd_gpu_finding",
        "An open finding of the last health check.",
        [(dict(zip(("pci", "uuid", "code", "verdict"), labels)), 1) for labels in series],
    )


def _rdma(host: Host) -> Iterator[Family]:
    from ...health.rdma import link_downs, read_ports  # the helper imports this file, also without metrics

    ports = [({"adapter": port.adapter, "port": port.number}, port) for port in read_ports(host)]
    yield Family(
        "bcd_rdma_port_active",
        "Whether the RDMA port is active.",
        [(labels, int(it.is_active)) for labels, it in ports],
    )
    yield Family(
        "bcd_rdma_link_downs_total",
        "How often the RDMA port's link has gone down.",
        [(labels, count) for labels, it in ports if (count := link_downs(host, it)) is not None],
    )


def _rollout(host: Host) -> Iterator[Family]:
    rollout = read_rollout(host)
    drain = kept_drain.FILE.read(host)
    phases = [
        ({"phase": phase}, int(rollout is not None and rollout["phase"] == phase)) for phase in (*PHASES, WAITING)
    ]
    yield Family("bcd_rollout_phase", "Whether a rollout is in this phase on the host.", phases)
    yield Family(
        "bcd_rollout_interrupted",
        "Whether a rollout had begun on the host, and no run was working on it.",
        [({}, int(rollout is not None and rollout["interrupted"]))],
    )
    yield Family(
        "bcd_kept_drain_timestamp_seconds",
        "Since when the host has been kept drained between runs.",
        [({"playbook": drain.playbook}, drain.since)] if drain else [],
    )


def _patch(host: Host) -> Iterator[Family]:
    record = record_as_of(patch_record.read_record(host), host.time())
    patched_at = record.complete_as_of.any_patch
    overdue_at = None
    if host.exists(PATCH_WATCH):
        from ...system.maintenance import patch_watch

        if watch := watch_as_of(patch_watch.FILE.read(host), host.time()):
            patched_at = watch.patched_at(record)
            overdue_at = watch.overdue_at(record)
    yield Family(
        "bcd_last_request_timestamp_seconds",
        "When the host finished its last bcd_reboot_request, or 0 if the date is unknown.",
        [({"request": record.requests.last}, record.requests.finished_at)] if record.requests.last else [],
    )
    yield Family(
        "bcd_last_patch_timestamp_seconds", "When the host was last patched.", [({}, patched_at)] if patched_at else []
    )
    yield Family(
        "bcd_patch_due_timestamp_seconds",
        "When the host becomes overdue, unless it is patched before.",
        [({}, overdue_at)] if overdue_at else [],
    )


SOURCES: dict[str, Callable[[Host], Iterator[Family]]] = {
    "reboot": _reboot,
    "next_boot": _next_boot,
    "gpus": _gpus,
    "holds": _holds,
    "health": _health,
    "rdma": _rdma,
    "rollout": _rollout,
    "patch": _patch,
}
