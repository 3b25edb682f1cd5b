# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the errors that would keep a rollout or its rollback from finishing, before any host is changed."""

from __future__ import annotations

from ...module_utils.app.run.summary import CONVERGED, PROGRESSING, message_of
from ...module_utils.engine.results import SectionResult, UnitResult
from ...module_utils.engine.unit_names import NVIDIA_DRIVER
from ...module_utils.nvidia.driver import OPEN
from ...module_utils.system.rollout_record import MID_CHANGE
from ..sentences import sentences
from .facts import Facts
from .operations import Result
from .options import ROLLBACK_SPEC, Options
from .waves import NO_ANSWER


def pass_error(result: SectionResult) -> str:
    """Return an error that no unit reports. A signed pass that fails before its first unit has no units."""
    if "units" not in result:
        return sentences(result.get("msg") or NO_ANSWER)
    section = result.get("section")
    return sentences(section["message"]) if section and section["state"] != CONVERGED and not result["units"] else ""


def scheduler_error(facts: Facts, options: Options) -> str:
    """Return why a scheduler that the run heeds cannot be queried, or ""."""
    if options.kubernetes != "ignore" and (error := facts.error("node")):
        return f"Cannot query the host's Node: {error} To go ahead without it, set bcd_rollout_kubernetes=ignore."
    if options.slurm and (error := facts.error("slurm_node")):
        return f"Cannot query the host's Slurm node: {error} To go ahead without it, set bcd_rollout_slurm=false."
    return ""


def plan_error(
    plan: SectionResult, units: list[UnitResult], options: Options, is_mid_change: bool, applied: Result
) -> tuple[str, bool]:
    """Return why the section cannot be rolled out, and whether the cause is in the host rather than in the input.

    A probe may fail on a host that an earlier run left half changed. Settings that a host has applied before are
    refused only if the host has changed, as after the loss of a GPU.
    """
    if error := pass_error(plan):
        is_lost = "unreachable" in plan or ("section" in plan and plan["section"]["state"] == PROGRESSING)
        return f"Cannot plan the host: {error}", is_lost
    refused = [unit["unit"] for unit in units if unit.get("reason") == "Refused"]
    failed = [unit for unit in units if unit["unit"] in refused or ("reason" in unit and not is_mid_change)]
    if failed:
        is_old_input = all(name in applied and applied[name] == options.settings.get(name) for name in refused)
        return sentences(f"Cannot plan the host: {message_of(failed)}"), is_old_input
    return _scope_error(plan, units, options), False


def _scope_error(plan: SectionResult, units: list[UnitResult], options: Options) -> str:
    if plan["secrets_needed"]:
        return "The host has yet to join its cluster, which a rollout does not do. Run converge on it first."
    others = [unit["unit"] for unit in plan["units"] if unit not in units and (unit["steps"] or unit["removal"])]
    if options.spec is not None and others:
        return (
            f"The agent applies the whole signed spec, so it would also change or remove {', '.join(others)}. Sign a "
            "spec that keeps them as they are, or set bcd_rollout_remove_units=true and unset bcd_converge_only."
        )
    return ""


def rollback_error(facts: Facts, options: Options, rolls_back: bool, changes_driver: bool) -> str:
    """Return why the host could not be rolled back, now or after this run's change, or ""."""
    record, loaded = facts.rollout, facts.driver
    if rolls_back:
        return _rollback_spec_error(options, record.driver, NVIDIA_DRIVER in options.units)
    current = {"version": loaded.loaded, "flavour": loaded.flavour} if loaded.loaded else None
    earlier = record.driver if record.phase in MID_CHANGE else current
    return _rollback_spec_error(options, earlier, changes_driver)


def _rollback_spec_error(options: Options, driver: Result | None, needs_pin: bool) -> str:
    """Return why a host with signed specs could not roll back, or "". The host itself checks the signature."""
    if not options.spec:
        return ""
    spec, generation = options.rollback_spec or {}, options.spec["generation"]
    settings = spec.get("units", {}).get(NVIDIA_DRIVER, {})
    pin, is_pinned = "", True
    if driver and needs_pin:
        is_open = driver["flavour"] == OPEN
        pin = f" and {NVIDIA_DRIVER} has version: {driver['version']} and open: {str(is_open).lower()}"
        is_pinned = (settings.get("version"), settings.get("open")) == (driver["version"], is_open)
    if not ("units" in spec and isinstance(spec["generation"], int) and spec["generation"] > generation and is_pinned):
        return (
            f"A host never accepts an older signed spec, so a rollback needs a newer one. Set {ROLLBACK_SPEC} to a "
            f"signed spec of the earlier settings, in which the generation is above {generation}{pin}."
        )
    dropped = [unit for unit in options.units if unit not in spec["units"]]
    if dropped and not options.remove_units:
        return f"{ROLLBACK_SPEC} would remove {', '.join(dropped)}. Add them, or set bcd_rollout_remove_units=true."
    return ""
