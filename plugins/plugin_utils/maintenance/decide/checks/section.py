# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Checks of whether a rollout's section can be applied to the host, and rolled back."""

from __future__ import annotations

from .....module_utils.converge.summary import PROGRESSING, message_of
from .....module_utils.engine.results import UnitResult
from .....module_utils.engine.unit_names import CONTAINER_TOOLKIT, NVIDIA_DRIVER, WITH_BOOT_ARGUMENTS
from .....module_utils.nvidia.driver import OPEN
from .....module_utils.system.maintenance import rollout_record as phases
from .....module_utils.units.container_toolkit.settings import asks_for_cdi
from ....sentences import sentences
from ...model.blocker import Reason, reason_if
from ...model.options import ROLLBACK_SPEC, Options
from ...model.results import Result, pass_error
from ..situation import Situation
from ..work.plans import may_repair_boot


def plan_failed_because_of_host(situation: Situation) -> Reason | None:
    """The plan has failed for a cause in the host."""
    problem, is_in_host = _plan_error(situation)
    return reason_if(problem) if is_in_host else None


def plan_failed_because_of_input(situation: Situation) -> Reason | None:
    """The plan has failed for a cause in the input."""
    problem, is_in_host = _plan_error(situation)
    return None if is_in_host else reason_if(problem)


def _plan_error(situation: Situation) -> tuple[str, bool]:
    """Return why the plan has failed or "", and whether the cause is in the host rather than in the input."""
    change = situation.work.change
    plan = change.plan
    if error := pass_error(plan):
        is_lost = "unreachable" in plan or ("section" in plan and plan["section"]["state"] == PROGRESSING)
        return f"Cannot plan the host: {error}", is_lost
    failed = [unit for unit in change.units if "reason" in unit and not _may_fail_for_now(unit, situation)]
    if not failed:
        return "", False
    # Settings that a host has applied before are refused only if the host has changed, as after the loss of a GPU.
    names = [unit["unit"] for unit in failed if unit["reason"] == "Refused"]
    return f"Cannot plan the host: {message_of(failed)}", all(_is_old_input(name, situation) for name in names)


def _is_old_input(unit: str, situation: Situation) -> bool:
    """Only the host can compare the settings of a unit that has several writers."""
    change = situation.work.change
    if unit not in change.applied:
        return False
    is_applied = change.applied[unit] == situation.options.section.settings.get(unit)
    return is_applied or unit not in change.plan.get("superseded", ())


def _may_fail_for_now(unit: UnitResult, situation: Situation) -> bool:
    """Return whether the change itself may end a unit's failure: on a half changed host, or after a new driver."""
    if unit["reason"] != "Refused" and situation.facts.stored.rollout.phase in phases.MID_CHANGE:
        return True
    awaits_menu = unit["unit"] in WITH_BOOT_ARGUMENTS and bool(unit.get("retryable"))
    return awaits_menu and may_repair_boot(situation.facts.boot.next.menu_problems, situation.work.change.units)


def needs_join_or_unselected_units(situation: Situation) -> Reason | None:
    """The section needs more than a rollout does."""
    change = situation.work.change
    if change.plan["secrets_needed"]:
        return Reason("The host has yet to join its cluster, which a rollout does not do.", "Run converge on it first.")
    unselected = [unit for unit in change.plan["units"] if unit not in change.units]
    others = [unit["unit"] for unit in unselected if unit["steps"] or unit["removal"]]
    if situation.options.section.spec is None or not others:
        return None
    return Reason(
        f"The agent applies the whole signed spec, so it would also change or remove {', '.join(others)}.",
        "Sign a spec that keeps them as they are, or set bcd_rollout_remove_units=true and unset bcd_converge_only.",
    )


def selection_omits_unfinished_change(situation: Situation) -> Reason | None:
    """The run would end an earlier rollout's work without applying all of its units."""
    state = situation.facts.maintenance
    if not state.has_partial_change or situation.work.unfinished_work.needs_rollback:
        return None
    section = situation.options.section
    named = {*section.units, *section.removals}
    omitted = [unit for unit in state.units if unit in named and not section.selects(unit)]
    if not omitted:
        return None
    return Reason(
        f"The host has an unfinished change of {', '.join(omitted)}, which this run does not select.",
        "To finish it, leave out any --skip-tags, and unset bcd_converge_only.",
    )


def pending_rollback_lacks_spec(situation: Situation) -> Reason | None:
    """The host is to be rolled back now, and the run lacks a signed spec for that."""
    if not situation.work.unfinished_work.needs_rollback:
        return None
    driver = situation.facts.stored.rollout.driver if NVIDIA_DRIVER in situation.options.section.units else None
    return _rollback_spec_error(situation.options, driver)


def change_lacks_rollback_spec(situation: Situation) -> Reason | None:
    """The run lacks a signed spec for rolling this change back."""
    if not situation.options.change.rollback:
        return None
    if not situation.work.change.changes_driver:
        return _rollback_spec_error(situation.options, None)
    record = situation.facts.stored.rollout
    driver = situation.facts.nvidia.driver
    current = {"version": driver.loaded, "flavour": driver.flavour} if driver.loaded else None
    return _rollback_spec_error(situation.options, record.driver if record.phase in phases.MID_CHANGE else current)


def _rollback_spec_error(options: Options, driver: Result | None) -> Reason | None:
    """Return why the rollback's spec would not restore this driver, or None. The host itself checks the signature."""
    section = options.section
    if not section.spec:
        return None
    spec = section.rollback_spec or {}
    generation = section.spec["generation"]
    is_usable = "units" in spec and isinstance(spec["generation"], int) and spec["generation"] > generation
    pin = ""
    if driver:
        is_open = driver["flavour"] == OPEN
        pin = f" and {NVIDIA_DRIVER} has version: {driver['version']} and open: {str(is_open).lower()}"
        settings = spec.get("units", {}).get(NVIDIA_DRIVER, {})
        is_usable = is_usable and settings.get("version") == driver["version"] and settings.get("open") == is_open
        if "packager" in section.spec.get("units", {}).get(NVIDIA_DRIVER, {}):  # the version alone may keep the new one
            pin += ", and names the earlier packager"
            is_usable = is_usable and "packager" in settings
    if not is_usable:
        return Reason(
            "A host never accepts an older signed spec, so a rollback needs a newer one.",
            f"Set {ROLLBACK_SPEC} to a signed spec of the earlier settings, in which the generation is above "
            f"{generation}{pin}.",
        )
    dropped = [unit for unit in section.units if unit not in spec["units"]]
    if dropped and not options.change.remove_units:
        cause = f"{ROLLBACK_SPEC} would remove {', '.join(dropped)}."
        return Reason(cause, "Add them, or set bcd_rollout_remove_units=true.")
    return None


def unit_waits_for_operator(situation: Situation) -> Reason | None:
    """A unit has a wait that only the operator or the site can end."""
    waits = [wait for unit in situation.work.change.units for wait in unit["pending"]]
    messages = [wait["message"] for wait in waits if wait["reason"] == "HeldBack" or wait.get("by_site")]
    return reason_if(sentences(*messages))


def repositories_lack_packages(situation: Situation) -> Reason | None:
    """The sources lack the packages of the change, or of its rollback."""
    return reason_if(situation.work.change.packages.problem)


def new_driver_would_break_cdi_spec(situation: Situation) -> Reason | None:
    """Containers would not start on the new driver."""
    packages = situation.work.change.packages
    options = situation.options
    driver = situation.facts.nvidia.driver
    if not packages.static_cdi_specs or options.workloads.ignore_cdi_specs or packages.driver_version == driver.loaded:
        return None
    if driver.has_mismatch:  # the spec is outdated already, and the host needs its repair
        return None
    if options.section.applies(CONTAINER_TOOLKIT):
        is_regenerated = asks_for_cdi(options.section.settings)
    else:
        is_regenerated = packages.manages_cdi_spec and not _is_removed(CONTAINER_TOOLKIT, situation)
    if is_regenerated:
        return None
    paths = ", ".join(packages.static_cdi_specs)
    return Reason(
        f"The rollout does not regenerate {paths} for the new driver, so containers would get no GPU.",
        "Add container-toolkit to the host's units, with cdi: true.\n"
        "If the spec is unused, or your own service regenerates it, "
        "add the extra variable bcd_rollout_ignore_cdi_specs=true.",
    )


def _is_removed(unit: str, situation: Situation) -> bool:
    options = situation.options
    return options.section.selects(unit) and (options.change.remove_units or unit in options.section.removals)


def is_already_converged(situation: Situation) -> Reason | None:
    """The host has been converged since the preview."""
    return None if situation.work.is_due else Reason("The host no longer needs a change.")
