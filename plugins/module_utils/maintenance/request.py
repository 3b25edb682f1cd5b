# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Answer the requests of a maintenance playbook. Each is a function of the same name as `RemoteHost`'s method.

A host's maintenance takes a dozen requests, and most of them need little code. So each imports its code late.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from ..converge.accepted_input import remember_dropped
from ..converge.result import error_result
from ..converge.session import open_host
from ..engine import host as machine
from ..engine import lease
from ..engine.cached_host import CachedHost
from ..engine.codes import Limit
from ..engine.host import Host
from ..engine.lock import host_lock
from ..engine.predicted_host import PredictedHost
from ..engine.state_files import StateFiles
from ..engine.state_format import StateFile
from ..engine.unit_names import CONTAINER_TOOLKIT, NVIDIA_DRIVER
from ..errors import BadUpdate, BcdError, DiskFull, MirrorOutage, StepFailed
from ..system.maintenance import kept_drain, patch_record, patch_watch, pool_notes, unverified

if TYPE_CHECKING:
    from ..system.maintenance.updates import BuildOrder, Change

Fields = Mapping[str, Any]

LEASE_LOCK = f"{lease.PATH}.lock"
NEEDS_ROOT = "Only root can take a host out of service. Set become: true for this play."


def maintenance_result(params: Fields, check_mode: bool) -> dict[str, Any]:
    """Return the result of the module _maintenance."""
    host = machine.open_machine()
    request = params["request"]
    try:
        other_run = _update_lease(host, params)
        result = {"changed": False, "other_run": other_run}
        if request is None or (check_mode and request not in QUERIES) or (other_run and request in CHANGES):
            return result
        answer = {**QUERIES, **RECORDS, **CHANGES}[request](host, **params["arguments"])
    except MirrorOutage as error:
        return {**_failure(error), "is_outage": True}
    except DiskFull as error:
        return {**_failure(error), "is_disk_full": True}
    except BadUpdate as error:
        return {**_failure(error), "is_bad_update": True, **error.details}
    except BcdError as error:
        return _failure(error)
    return {**result, **(answer or {})}


def _failure(error: BcdError) -> dict[str, Any]:
    return {**error_result(error), "cause": error.cause, "fix": error.fix}


def _update_lease(host: Host, params: Fields) -> Fields | None:
    """Return the lease of another live run. Without one, take, renew or release this run's lease as requested."""
    current = lease.read_lease(host)
    if params["lease"] != "read":
        if host.uid() != 0:
            raise StepFailed(NEEDS_ROOT, retryable=False)
        with host_lock(host, "lease", path=LEASE_LOCK):
            current = lease.read_lease(host)
            is_free = current is None or current.run == params["run"]
            if is_free and params["lease"] == "hold":
                lease.FILE.save(host, lease.Lease(params["run"], params["holder"], host.time(), params["lock_timeout"]))
            elif is_free:
                _remove(host, lease.FILE)
    return current._asdict() if current and current.run != params["run"] else None


def _remove(host: Host, file: StateFile[Any]) -> None:
    if host.exists(file.path):
        file.save(host, None)


def _by_name(*functions: Callable[..., Fields | None]) -> dict[str, Callable[..., Fields | None]]:
    return {function.__name__: function for function in functions}


def probe(host: Host, selection: Fields | None = None, **extras: bool) -> Fields:
    from ..operations.clients.model import selection_of
    from .facts import probe_host

    return probe_host(CachedHost(host), selection_of(**selection or {}), **extras)


def sample_work(host: Host, declarations: Fields) -> Fields:
    from ..system.maintenance.declarations import Declarations
    from .facts import read_work

    return {"work": read_work(CachedHost(host), Declarations(**declarations), samples=True)}


def read_applied(host: Host) -> Fields:
    return {"applied": StateFiles(host).applied()}


def read_spec_units(host: Host, pass_options: Fields) -> Fields:
    from . import control_plane

    return {"spec_units": control_plane.read_spec_units(pass_options, PredictedHost(host))}


def forecast_gres(host: Host, layout: dict[str, Any]) -> Fields:
    from ..operations.slurm_gres import forecast

    return {"gres": forecast.forecast_gres(PredictedHost(host), layout)}


def find_losses(host: Host, timeouts: Fields) -> Fields:
    from ..operations.clients.stability import ReadinessTimeouts
    from . import losses

    return losses.find_losses(host, ReadinessTimeouts(**timeouts))._asdict()


def check_driver(host: Host, settings: Fields, *, downloads: bool, source: Fields | None = None) -> Fields:
    from ..system.packages.downloads import live_downloads
    from ..units.container_toolkit.settings import asks_for_cdi
    from .cdi_specs import static_cdi_specs
    from .driver_source import require_target
    from .merged_settings import merged_settings

    with open_host(check_mode=not downloads, what="rollout") as (opened, records):
        merged = merged_settings({NVIDIA_DRIVER: settings}, source, opened, records)
        offer = require_target(merged[NVIDIA_DRIVER], opened, records)
    downloaded = live_downloads(host)
    return {
        **offer._asdict(),
        "space": downloaded.space if downloaded else None,
        "static_cdi_specs": static_cdi_specs(host),
        "manages_cdi_spec": asks_for_cdi(records.applied()) and asks_for_cdi(records.accepted_units()),
    }


def read_updates(host: Host, scope: Fields, *, refreshes: bool, downloads: bool, is_preview: bool) -> Fields:
    from ..system.maintenance.updates import Scope
    from .update import patch

    if host.uid() != 0:
        raise StepFailed("Only root can read a host's updates. Set become: true for this play.", retryable=False)
    with open_host(check_mode=is_preview, what="patch") as (opened, records):
        real = CachedHost(host) if is_preview else opened  # a preview takes no lock, but writes a private index
        updates = patch.read_updates(
            real, records, Scope(**scope), refreshes=refreshes, downloads=downloads, is_preview=is_preview
        )
    return {"updates": updates}


def check_space(host: Host, need: Fields) -> None:
    from ..system.packages.space import Need, require_space_again

    require_space_again(host.ask, Need(**need))


def preview_rollout(_host: Host, state: str, options: Fields) -> Fields:
    from .rollout_state import state_result

    return {**state_result({**options, "state": state}, check_mode=True), "changed": False}


# These are answered in check mode too.
QUERIES = _by_name(
    probe,
    sample_work,
    read_applied,
    read_spec_units,
    forecast_gres,
    find_losses,
    check_driver,
    check_space,
    read_updates,
    preview_rollout,
)


def record_rollout(_host: Host, state: str, options: Fields) -> Fields:
    from .rollout_state import state_result

    return state_result({**options, "state": state}, check_mode=False)


def save_unverified(host: Host, record: unverified.Unverified) -> None:
    if not host.exists(unverified.PATH):
        _save_health(host)
    unverified.FILE.save(host, record)


def _save_health(host: Host) -> None:
    """Record the health from before the work, because a finding during it is judged otherwise."""
    from ..engine.cached_host import CachedHost
    from ..health.assessment import assess, is_assessed
    from ..health.record import save_record

    with suppress(BcdError):
        if is_assessed(host):
            save_record(host, assess(CachedHost(host)).record)


def save_patch(host: Host, record: Fields) -> None:
    patch_record.FILE.save(host, patch_record.from_fields(record))
    if record["phase"] == patch_record.IDLE:
        _export_metrics(host)


def save_patch_watch(host: Host, watch: Fields) -> None:
    patch_watch.FILE.save(host, patch_watch.PatchWatch(**watch))
    _export_metrics(host)


def save_pool_notes(host: Host, notes: Fields) -> None:
    given = {name: pool_notes.Note(*note) for name, note in notes.items()}
    pool_notes.FILE.save(host, pool_notes.merge_notes([pool_notes.FILE.read(host) or {}, given]))


def save_return(host: Host, *, has_verified_reboot: bool, ends_kept_drain: bool) -> None:
    if has_verified_reboot:  # the next pass would drop its reasons too
        with host_lock(host, "reboot"):
            records = StateFiles(host)
            for unit in records.rebooted_for():
                records.need_reboot(unit, "")
    _clear_unverified(host)
    if ends_kept_drain:
        end_kept_drain(host)


def keep_draining(host: Host, drain: Fields, *, is_unchanged: bool) -> None:
    if is_unchanged:
        _clear_unverified(host)
    record = kept_drain.KeptDrain(**drain)
    kept_drain.FILE.save(host, record._replace(since=record.since or host.time()))
    _export_metrics(host)


def end_kept_drain(host: Host) -> None:
    _remove(host, kept_drain.FILE)
    _export_metrics(host)


def _clear_unverified(host: Host) -> None:
    """Remove the record, together with a requested reboot that was skipped or that another run has verified."""
    _remove(host, unverified.FILE)
    patch = patch_record.read_record(host)
    if patch.attempt.phase == patch_record.UNPATCHED:
        patch_record.FILE.save(host, patch.history())


def _export_metrics(host: Host) -> None:
    """Update the metrics now, because no pass may follow for days."""
    from ..operations.passes.features import export_if_configured

    export_if_configured(None, host)


RECORDS = _by_name(
    record_rollout,
    save_unverified,
    save_patch,
    save_patch_watch,
    save_pool_notes,
    save_return,
    keep_draining,
    end_kept_drain,
)


def save_baseline(
    host: Host, *, tests_gpus: bool, spared: list[str], units: list[str], gpu_test: Fields, declarations: Fields
) -> Fields:
    from ..system.maintenance.declarations import Declarations
    from .baseline import add_baseline

    return add_baseline(
        host,
        tests_gpus=tests_gpus,
        spared=spared,
        units=units,
        gpu_test=gpu_test,
        declarations=Declarations(**declarations),
    )


def save_ended(host: Host, jobs: dict[str, str]) -> None:
    if record := unverified.read_unverified(host):
        record["ended"] = jobs
        unverified.FILE.save(host, record)


def omit_units(host: Host, units: list[str]) -> None:
    with host_lock(host, "rollout"):
        remember_dropped(StateFiles(host), units)


def change_cordoned_node(_host: Host, options: Fields) -> Fields:
    from .kube_node import node_result

    return node_result({"timeout": 0, **options, "borrows_cordon": True}, check_mode=False)


def pause_clients(host: Host, selection: Fields, playbook: str) -> Fields:
    from ..operations.clients import pause, resume
    from ..operations.clients.model import selection_of

    paused = pause.pause_clients(host, selection_of(**selection), playbook, resume.install)
    return {"changed": bool(paused.entries), "clients": paused.names()}


def restore_clients(host: Host, timeouts: Fields) -> Fields:
    from ..operations.clients import pause
    from ..operations.clients.holds import HoldMissing
    from ..operations.clients.stability import ReadinessTimeouts

    try:
        restored, reloaded = pause.restore_clients(host, ReadinessTimeouts(**timeouts))
    except HoldMissing as error:
        return {**_failure(error), "lacks_hold": True}
    intact = restored._replace(entries=tuple(entry for entry in restored.entries if not entry.starts_over))
    started_over = [entry.starts_over for entry in restored.entries if entry.starts_over]
    return {
        "changed": bool(restored.entries),
        "clients": intact.names(),
        "reloaded": reloaded,
        "started_over": started_over,
    }


def delete_memory_state(host: Host) -> Fields:
    from ..system.kubernetes import memory_manager

    path = memory_manager.find_static_state(host)
    if path:
        memory_manager.delete_for_reboot(host, path)
    return {"changed": bool(path)}


def check_toolkit(_host: Host, settings: Fields, source: Fields | None = None) -> None:
    from .merged_settings import merged_settings
    from .toolkit_version import require_toolkit

    with open_host(check_mode=False, what="rollout") as (opened, records):
        merged = merged_settings({CONTAINER_TOOLKIT: settings}, source, opened, records)
        require_toolkit(merged[CONTAINER_TOOLKIT], opened, records)


def install_kernel(_host: Host, scope: Fields) -> None:
    from ..system.maintenance.updates import Scope
    from .update import patch

    with open_host(check_mode=False, what="patch") as (opened, records):
        patch.install_kernel(opened, records, Scope(**scope))


def remove_kernel(_host: Host) -> Fields:
    from .update import early_kernel

    with open_host(check_mode=False, what="patch") as (opened, _records):
        return early_kernel.undo(opened)


def build_modules(host: Host, order: BuildOrder) -> Fields:
    from .downloads import discard_unless_mid_change
    from .early_build import build

    try:
        return build.build_modules(host, order)
    except (BadUpdate, DiskFull):
        discard_unless_mid_change(host)  # a rollout's downloads
        raise


def discard_build(host: Host) -> None:
    from .early_build import build

    build.discard(host)


def keep_running_kernel(_host: Host) -> Fields:
    from .update import running_kernel

    with open_host(check_mode=False, what="patch") as (opened, _records):
        return running_kernel.keep_running_kernel(opened)


def install_updates(host: Host, scope: Fields, begun: Sequence[Change] = ()) -> Fields:
    from ..system.maintenance import last_update
    from ..system.maintenance.updates import Scope
    from ..units.nvidia_driver.support import read_ended_branch
    from .update import patch

    wanted = Scope(**scope)
    with open_host(check_mode=False, what="patch") as (opened, records):
        result = patch.install_updates(opened, records, wanted, begun)
        if result["changed"] and wanted.updates_system:
            updates = result["updates"].copy()
            ended = read_ended_branch(opened)  # the status has that for as long as it is true
            updates["warnings"] = [warning for warning in updates["warnings"] if warning != ended]
            last_update.save_changes(opened, updates, patch_record.read_record(host).last.before)
    return result


def restore(_host: Host, units: list[str], rebooted_for: list[str] | None, limit: Limit) -> Fields:
    from .restore import restore_host

    return restore_host(units, rebooted_for, limit)


def check_units(host: Host, units: list[str]) -> Fields:
    from .restore import describe_broken

    return {"lost": describe_broken(CachedHost(host), units)}


def check_health(_host: Host) -> None:
    from ..operations.health.check import check_in_pass

    with open_host(check_mode=False, what="gpu_health") as (opened, records):
        check_in_pass(opened, records)


# These are left undone on a host that another run has.
CHANGES = _by_name(
    save_baseline,
    save_ended,
    omit_units,
    change_cordoned_node,
    pause_clients,
    restore_clients,
    delete_memory_state,
    check_toolkit,
    install_kernel,
    remove_kernel,
    build_modules,
    discard_build,
    keep_running_kernel,
    install_updates,
    restore,
    check_units,
    check_health,
)
