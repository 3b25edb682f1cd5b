# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a rollout, reboot or reset asks of a host beside the public modules: its lease, its facts and its record."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ...engine import host as machine
from ...engine import lease
from ...engine.cached_host import CachedHost
from ...engine.lock import host_lock
from ...engine.predicted_host import PredictedHost
from ...engine.state_files import StateFiles
from ...engine.state_format import StateFile
from ...errors import BcdError, StepFailed
from ...health.assessment import assess, describe
from ...nvidia.site_commands import find_tuning_files
from ...nvidia.waiting_kernel import waiting_kernel
from ...system import kept_drain, patch_record, unverified
from ...system.boot.reboot_causes import reboot_causes
from ...system.paused import read_pause
from ...system.rollout_plan import read_mark
from ...system.rollout_record import read_record
from ...tenants.device_rules import describe_cut_off
from ...units.container_toolkit.settings import asks_for_cdi
from ..diagnostics.info import FactContext, FactReader, info_result, inventory
from ..passes.features import export_if_configured
from ..run import reset_record
from ..run.desired import accepted_config, unit_names
from ..run.ownership import OMITTED, save_owners
from ..run.result import error_result
from ..run.session import open_host
from .abilities import read_abilities
from .baseline import read_baseline
from .cdi_specs import fragile_cdi_specs, static_cdi_specs
from .clients.model import Selection
from .clients.pause import find_clients, pause_clients, restore_clients
from .driver_source import require_target
from .driver_update import update_driver
from .mig_persistence import mig_returns_at_boot
from .restore import read_standings, restore_units
from .usable import unusable

LEASE_LOCK = f"{lease.PATH}.lock"
NEEDS_ROOT = "Only root can take a host out of service. Set become: true for this play."


def maintenance_result(params: Mapping[str, Any], check_mode: bool) -> dict[str, Any]:
    """Return the result of the module _maintenance."""
    host = machine.open_machine()
    try:
        result: dict[str, Any] = {"changed": False, "other_run": _other_run(host, params)}
        if params["rebooted"] and not check_mode:
            _forget_reboot(host)
        if params["unverified"] is not None:
            _set_unverified(host, params["unverified"])
        if params["kept_drain"] is not None:
            _keep_drain(host, params["kept_drain"])
        if not (check_mode or result["other_run"]):
            result.update(_work_under_lease(host, params))
        if params["patch"]:
            patch_record.FILE.save(host, patch_record.PatchRecord(**params["patch"]))
        result.update(_answer_queries(host, params))
        if params["driver"] is not None:
            with open_host(check_mode, "rollout") as (opened, records):
                result["version"] = require_target(params["driver"], opened, records)
            result["static_cdi_specs"] = static_cdi_specs(host)
            result["manages_cdi_spec"] = asks_for_cdi(records.applied()) and asks_for_cdi(records.accepted_units())
        if params["update_driver"] and not (check_mode or result["other_run"]):
            with open_host(check_mode, "reboot") as (opened, records):
                result.update(update_driver(opened, records, only_checks=params["update_driver"] == "check"))
    except BcdError as error:
        return error_result(error)
    if params["probe"]:
        result.update(_probe(CachedHost(host), params))
    return result


def _answer_queries(host: machine.Host, params: Mapping[str, Any]) -> dict[str, Any]:
    result: dict[str, Any] = {}
    if params["layout"]:
        from ..slurm_gres.forecast import forecast_gres

        result["gres"] = forecast_gres(PredictedHost(host), params["layout"])
    if params["applied"]:
        result["applied"] = StateFiles(host).applied()
    return result


def _work_under_lease(host: machine.Host, params: Mapping[str, Any]) -> dict[str, Any]:
    result = {}
    if params["baseline"]:
        result.update(_add_baseline(host, **params["baseline"]))
    if params["restore"]:
        with open_host(check_mode=False, what="restore") as (opened, records):
            result.update(restore_units(opened, records, **params["restore"]))
    if params["omitted"]:
        with host_lock(host, "rollout"):
            save_owners(StateFiles(host), dict.fromkeys(params["omitted"], OMITTED))
    if params["clients"]:
        result.update(_change_clients(host, params))
    if params["check_health"]:
        from ..health.check import check_in_pass

        with open_host(check_mode=False, what="gpu_health") as (opened, records):
            check_in_pass(opened, records)
    return result


def _set_unverified(host: machine.Host, record: Mapping[str, Any]) -> None:
    """Save the record, or remove it together with a requested reboot that was skipped or that another run verified."""
    _save_or_remove(host, unverified.FILE, record)
    patch = patch_record.read_record(host)
    if not record and patch.phase == patch_record.UNPATCHED:
        patch_record.FILE.save(host, patch_record.PatchRecord(finished=patch.finished))


def _forget_reboot(host: machine.Host) -> None:
    """Drop the reasons of a verified reboot, as the next pass would."""
    with host_lock(host, "reboot"):
        records = StateFiles(host)
        for unit in records.rebooted_for():
            records.need_reboot(unit, "")


def _keep_drain(host: machine.Host, fields: Mapping[str, Any]) -> None:
    """Save or remove the record, and update the metrics, because no pass may follow for days."""
    drain = None
    if fields:
        drain = kept_drain.KeptDrain(**{**fields, "since": fields["since"] or host.time()})
    _save_or_remove(host, kept_drain.FILE, drain)
    export_if_configured(None, host)


def _add_baseline(host: machine.Host, tests_gpus: bool, spared: list[str], units: list[str]) -> dict[str, Any]:
    """Add the baseline to the record of unverified work, unless it has one. Return it with what is unreadable."""
    record = unverified.read_unverified(host)
    if record is None:
        raise StepFailed(f"{unverified.PATH} has been removed. Run again.")
    errors: list[str] = []
    if "baseline" not in record:
        record["baseline"], errors = read_baseline(host, tests_gpus, spared)
        record["baseline"]["units"] = read_standings(units, host)
        unverified.FILE.save(host, record)
    return {"baseline": record["baseline"], "unreadable": errors}


def _selection(params: Mapping[str, Any]) -> Selection:
    return Selection(params["pause_services"], params["pause_containers"], params["pause_pods"], params["pause_holds"])


def _change_clients(host: machine.Host, params: Mapping[str, Any]) -> dict[str, Any]:
    if params["clients"] == "pause":
        pause = pause_clients(host, _selection(params), params["playbook"])
    else:
        pause = restore_clients(host)
    return {"changed": bool(pause.entries), "clients": pause.names()}


def _other_run(host: machine.Host, params: Mapping[str, Any]) -> dict[str, Any] | None:
    """Return the lease of another live run. Without one, take, renew or release this run's lease as requested."""
    current = lease.read_lease(host)
    if params["lease"] != "read":
        if host.uid() != 0:
            raise StepFailed(NEEDS_ROOT, retryable=False)
        with host_lock(host, "lease", path=LEASE_LOCK):
            current = lease.read_lease(host)
            if current is None or current.run == params["run"]:
                own = lease.Lease(params["run"], params["holder"], host.time(), params["patience"])
                _save_or_remove(host, lease.FILE, own if params["lease"] == "hold" else None)
    return current._asdict() if current and current.run != params["run"] else None


def _save_or_remove(host: machine.Host, file: StateFile[Any], content: Any) -> None:
    if content:
        file.save(host, content)
    elif host.exists(file.path):
        file.save(host, None)


def _probe(host: machine.Host, params: Mapping[str, Any]) -> dict[str, Any]:
    """Return the facts of host_info with `availability`, and those that only maintenance needs."""
    facts = info_result(True, params["labels"], host)["ansible_facts"]["bcd"]
    readers: dict[str, FactReader] = {
        "unverified": lambda context: unverified.read_unverified(context.host) or {},
        "patch": lambda context: patch_record.read_record(context.host)._asdict(),
        "kept_drain": lambda context: list(kept_drain.FILE.read(context.host) or ()),
        "open_reset": lambda context: bool(reset_record.read_record(context.host).gpus),
        "rollout_run": lambda context: rollout_run(context.host),
        "mig_returns": lambda context: mig_returns_at_boot(context.host),
        "tuning_files": lambda context: find_tuning_files(context.host),
        "reload_harm": lambda context: describe_cut_off(context.host),
        "clients": lambda context: [client._asdict() for client in find_clients(context.host, _selection(params))],
        "paused": lambda context: read_pause(context.host).names(),
    }
    if params["diagnoses"] and (host.exists(unverified.PATH) or _is_quarantined(facts)):
        readers["findings"] = _findings
    if params["health"]:
        readers["waiting_kernel"] = lambda context: waiting_kernel(context.host)
        readers["accepted"] = lambda context: unit_names(accepted_config(context.host).host)
        readers["reboot_causes"] = lambda context: reboot_causes(context.host)
        readers["fragile_cdi_specs"] = lambda context: fragile_cdi_specs(context.host)
        readers.update(findings=_findings, unusable=lambda context: unusable(context.host))
        readers.update(abilities=lambda context: read_abilities(context.host)._asdict())
    more = inventory(host, StateFiles(host), readers)
    errors = {name: [*facts[name], *more[name]] for name in ("unreadable", "denied")}
    return {"ansible_facts": {"bcd": {**facts, **more, **errors}}}


def _is_quarantined(facts: Mapping[str, Any]) -> bool:
    node, slurm_node = facts.get("node") or {}, facts.get("slurm_node") or {}
    return node.get("cordoned_by") == "health" or "health" in slurm_node.get("purposes", ())


def rollout_run(host: machine.Host) -> dict[str, Any]:
    """Return the run that has `planned` a change of the host, and how its last rollout `returned` it to service."""
    mark, record = read_mark(host), read_record(host)
    return {"planned": mark.run if mark else "", "returned": (record and record.returned) or {}}


def _findings(context: FactContext) -> list[dict[str, str]]:
    """Return the findings that call for an action, whether or not the host is monitored. Nothing is saved."""
    return [
        {
            "code": finding.code,
            "verdict": finding.verdict,
            "uuid": finding.uuid,
            "pci": finding.pci,
            "message": describe(finding),
        }
        for finding in assess(PredictedHost(context.host)).fatal
    ]
