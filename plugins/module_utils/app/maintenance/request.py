# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a rollout, reboot or reset asks of a host beside the public modules: its lease, its facts and its records.

A host gets a dozen of these requests in its turn, and most of them need little code. So each job is imported late.
"""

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
from ...system import kept_drain, patch_record, unverified
from ..run.ownership import OMITTED, save_owners
from ..run.result import error_result
from ..run.session import open_host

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
            result.update(_check_driver(host, params["driver"], check_mode))
    except BcdError as error:
        return error_result(error)
    if params["probe"]:
        from .facts import probe_host

        result.update(probe_host(CachedHost(host), params))
    return result


def _check_driver(host: machine.Host, settings: Mapping[str, Any], check_mode: bool) -> dict[str, Any]:
    from ...units.container_toolkit.settings import asks_for_cdi
    from .cdi_specs import static_cdi_specs
    from .driver_source import require_target

    with open_host(check_mode, "rollout") as (opened, records):
        version = require_target(settings, opened, records)
    return {
        "version": version,
        "static_cdi_specs": static_cdi_specs(host),
        "manages_cdi_spec": asks_for_cdi(records.applied()) and asks_for_cdi(records.accepted_units()),
    }


def _answer_queries(host: machine.Host, params: Mapping[str, Any]) -> dict[str, Any]:
    result: dict[str, Any] = {}
    if params["layout"]:
        from ..slurm_gres.forecast import forecast_gres

        result["gres"] = forecast_gres(PredictedHost(host), params["layout"])
    if params["applied"]:
        result["applied"] = StateFiles(host).applied()
    if params["spec_units"] is not None:
        from .control_plane import read_spec_units

        result["spec_units"] = read_spec_units(params["spec_units"], PredictedHost(host))
    if params["losses"]:
        from .clients.stability import patience_of
        from .losses import find_losses

        result["losses"] = find_losses(host, patience_of(params))
    return result


def _work_under_lease(host: machine.Host, params: Mapping[str, Any]) -> dict[str, Any]:
    result = {}
    if params["baseline"]:
        from .baseline import add_baseline

        result.update(add_baseline(host, **params["baseline"]))
    if params["restore"]:
        from .restore import restore_units

        with open_host(check_mode=False, what="restore") as (opened, records):
            result.update(restore_units(opened, records, **params["restore"]))
    if params["omitted"]:
        with host_lock(host, "rollout"):
            save_owners(StateFiles(host), dict.fromkeys(params["omitted"], OMITTED))
    if params["ended"] and (record := unverified.read_unverified(host)):
        record["ended"] = params["ended"]
        unverified.FILE.save(host, record)
    if params["clients"]:
        from .clients.pause import change_clients

        result.update(change_clients(host, params))
    if params["toolkit"]:
        from .toolkit_version import require_toolkit

        with open_host(check_mode=False, what="rollout") as (opened, records):
            require_toolkit(params["toolkit"], opened, records)
    if params["update_driver"]:
        from .driver_update import update_driver

        with open_host(check_mode=False, what="reboot") as (opened, records):
            result.update(update_driver(opened, records, only_checks=params["update_driver"] == "check"))
    if params["update_system"]:
        from .system_update import update_system

        with open_host(check_mode=False, what="reboot") as (opened, _records):
            result.update(update_system(opened, only_checks=params["update_system"] == "check"))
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
    from ..passes.features import export_if_configured

    drain = None
    if fields:
        drain = kept_drain.KeptDrain(**{**fields, "since": fields["since"] or host.time()})
    _save_or_remove(host, kept_drain.FILE, drain)
    export_if_configured(None, host)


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
