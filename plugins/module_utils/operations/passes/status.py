# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Report a host's current status for host_status and `bcd status`: units, GPUs, holds, trust and the agent.

The states come from planning the last applied configuration, as the agent would apply it, over a predicted host.
They are therefore current, and nothing is changed. The host's facts are reported beside them.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from ...converge import repairs, summary
from ...converge.installed_program import program_warnings
from ...converge.maintenance_status import rollout_status
from ...converge.node_spec.desired import accepted_config
from ...converge.notices import needs_attention
from ...converge.options import HoldsOptions, SectionOptions
from ...converge.session import needs_helper
from ...converge.writers import list_claims
from ...engine import host as machine
from ...engine.cached_host import CachedHost
from ...engine.host import Host
from ...engine.predicted_host import PredictedHost
from ...engine.state_files import StateFiles
from ...engine.state_format import STATE
from ...engine.unit_names import in_order
from ...errors import BcdError, NotKnownYet, Refused
from ...installation import VERSION
from ...nvidia import pci
from ...nvidia.driver import driver_gpus
from ...nvidia.gpu import Gpu
from ...nvidia.vfio import taken_gpus
from ...system.maintenance.rollout_status import state_with_rollout
from ...tenants.account import read_tenants
from ...tenants.model import Kind
from ...tenants.origins import Origins
from ...units.fabric_manager.mismatch import mismatch_warnings
from ...units.nvidia_driver.support import read_ended_branch
from ..diagnostics.doctor.trust import trust_status
from ..diagnostics.gpu_facts import ReadErrors
from ..diagnostics.info import inventory
from ..diagnostics.owners import all_gpus, tenant_errors, with_owners
from ..diagnostics.text import format_status, summarize_facts, summary_errors
from ..diagnostics.usage import read_usage
from ..health.check import current_health
from ..helper_client.client import call_helper
from .boot_check import boot_conditions
from .holds import run_holds
from .section import run_section

HOSTNAME = "/proc/sys/kernel/hostname"
ROOT_ONLY = "Only root can read this."
UNKNOWN = "unknown"
UNMANAGED = "unmanaged"
DEVICE_KEYS = (
    "bound", "kept", "released", "releasing", "holds", "failures", "steps", "pending", "notes", "reason", "retryable",
    "refused_by_config", "msg",
)  # fmt: skip
OMITTED_UNIT_KEYS = ("changed", "diff", "reboot_required", "reboot_now")  # a unit's steps and waits show these


def status_result() -> dict[str, Any]:
    """Return the status as root sees it, directly or through the helper, or else as this account sees it."""

    helper_errors: list[str] = []
    try:
        if needs_helper():
            return call_helper("host.status")
    except BcdError as error:  # still report everything that does not need root
        helper_errors = [f"helper: {error.message}"]
    return _status(helper_errors)


def status_text(result: Mapping[str, Any]) -> str:
    """Format the status for a terminal."""
    return "\n".join(format_status(result)) + "\n"


def _status(helper_errors: list[str]) -> dict[str, Any]:

    host = CachedHost(machine.open_machine())  # the facts and the tenants share their queries
    facts = inventory(host, StateFiles(host))
    section_status = _plan_sections(PredictedHost(host))
    result: dict[str, Any] = {
        "changed": False,
        "hostname": (host.read(HOSTNAME) or "").strip() or "localhost",
        "version": VERSION,
        "root": host.uid() == 0,
        **section_status,
        **summarize_facts(facts),
        "trust": trust_status(PredictedHost(host)),
        "agent": _agent_status(PredictedHost(host)),
    }
    result["rollout"] = rollout = rollout_status(PredictedHost(host))
    result["state"] = state_with_rollout(result["state"], rollout)
    health = current_health(PredictedHost(host))
    if health is not None:
        result["health"] = health
        if result["section"] is not None:
            result["section"]["conditions"] += health["conditions"]
    _add_next_boot(result, host)
    errors = ReadErrors()
    if warnings := errors.attempt("fabric_manager", mismatch_warnings, host):
        result["warnings"] = list(warnings)
    if ended := errors.attempt("driver", read_ended_branch, host):
        result["ended_branch"] = ended
    on_bus = errors.attempt("gpus", _gpus_on_bus, host) or ()
    tenants = errors.attempt("tenants", read_tenants, host) if on_bus or result["gpus"] else ()
    if tenants:
        origins = Origins(host)
        tenants = tuple(
            origins.locate(tenant) if tenant.container or tenant.kind is Kind.PROCESS else tenant for tenant in tenants
        )
    result.update(with_owners(result["gpus"], tenants, health, on_bus))
    result["gpu_usage"] = read_usage(host, all_gpus(result), tenants or ())
    fact_errors = [*facts["unreadable"], *errors.messages, *tenant_errors(tenants or ())]
    result["unreadable"] = helper_errors + _unreadable(result, list(dict.fromkeys(fact_errors)))
    _add_patch(result, PredictedHost(host))
    return {**result, "report": format_status(result)}


def _add_patch(result: dict[str, Any], host: Host) -> None:
    """Add the patch state, or None and the reason why it is unknown."""
    from ...system.maintenance.patch_status import (
        read_patch_status,  # the command and the helper import this file for a pass too
    )

    result["patch"] = None
    try:
        result["patch"] = read_patch_status(host)
    except NotKnownYet:
        result["unreadable"].append(f"patch: {ROOT_ONLY}")
    except BcdError as error:
        result["unreadable"].append(f"patch: {error.message}")


def _add_next_boot(result: dict[str, Any], host: Host) -> None:
    """Add a broken next boot, also for a host without a section."""
    for condition in boot_conditions(host, is_quick=False) or ():
        result["next_boot_broken"] = entry = condition._asdict()
        if result["section"] is not None and entry not in result["section"]["conditions"]:
            result["section"]["conditions"].append(entry)


def _gpus_on_bus(host: Host) -> list[Gpu]:
    """Return the GPUs on the PCI bus, and again with the identity that the driver or the vfio unit has for them."""
    gpus = [Gpu(-1, "", gpu.address, "") for gpu in pci.gpus(host) if not pci.is_virtual_function(host, gpu)]
    with suppress(BcdError):  # the tenants report these errors
        gpus += [Gpu(-1, gpu.uuid, gpu.pci, gpu.model) for gpu in driver_gpus(host)]
        gpus += taken_gpus(host)
    return gpus


def _plan_sections(host: Host) -> dict[str, Any]:
    """Return the keys `state`, `kept`, `units`, `section` and `devices`.

    `kept` names the source of the configuration. The last three are None if they are unreadable or not managed.
    """
    status: dict[str, Any] = {"state": UNKNOWN, "kept": ROOT_ONLY, "units": None, "section": None, "devices": None}

    try:
        for name in ("applied", "asked"):  # StateFiles would treat an unreadable file as missing
            host.read(f"{STATE}/{name}.json")
        applied = accepted_config(host)
    except NotKnownYet:
        return status
    except BcdError as error:
        state = "failed" if isinstance(error, Refused) else UNKNOWN
        return {**status, "state": state, "kept": error.message, "units": []}
    asked = StateFiles(host).asked()
    status.update(kept=applied.why, units=[], writers=list_claims(asked.writers, asked.hold_writers))
    status["unenforced"] = in_order(unit for unit in asked.dropped if not asked.is_enforced(unit))
    if applied.host is not None:
        status.update(_plan_host(applied.host))
    if applied.devices is not None:
        status["devices"] = _plan_devices(applied.devices)
    state = _worst_state([part for part in (status["section"], status["devices"]) if part is not None])
    return {**status, "state": UNKNOWN if applied.is_partial and state == "converged" else state}


def _plan_host(options: SectionOptions) -> dict[str, Any]:

    result = run_section(options._replace(fail_on="never"), True, plans=True)
    units = [{key: value for key, value in unit.items() if key not in OMITTED_UNIT_KEYS} for unit in result["units"]]
    for unit in units:
        if advice := [note for note in unit["notes"] if needs_attention(note, unit, result)]:
            unit["advice"] = advice
    return {"units": units, "section": result["section"]}


def _plan_devices(options: HoldsOptions) -> dict[str, Any]:

    result = run_holds(options, True)
    status = {**result["section"], **{key: result[key] for key in DEVICE_KEYS if key in result}}
    conditions = [condition["message"] for condition in result["conditions"]]
    warnings = [note for note in result["notes"] if note in result.get("warnings", ())]
    if advice := [warning for warning in warnings if warning not in conditions]:
        status["advice"] = advice
    return status


def _worst_state(parts: list[Mapping[str, Any]]) -> str:
    states = {part["state"] for part in parts}
    order = (summary.FAILED, summary.PROGRESSING, summary.CONVERGED)
    return next((state for state in order if state in states), UNMANAGED).lower()


def _agent_status(host: Host) -> dict[str, Any] | None:
    """Return the result of the agent's last pass and its latest repairs, or None if this account may not read them."""

    try:
        record = repairs.read_record(host)
    except NotKnownYet:
        return None
    except BcdError as error:
        return {"last": None, "repairs": [], "fault": error.message}
    return {"last": record["last"], "repairs": record["repairs"], "fault": next(iter(program_warnings(host)), None)}


def _unreadable(result: Mapping[str, Any], fact_errors: list[str]) -> list[str]:
    """Explain each null value of the status: parts that only root can read, and unreadable facts."""

    root_only = [f"{part}: {ROOT_ONLY}" for part in ("units", "trust", "agent") if result[part] is None]
    return [*root_only, *summary_errors(fact_errors)]
