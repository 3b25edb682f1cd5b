# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read and check the variables of a playbook for one host."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from ansible.module_utils.common.arg_spec import ArgumentSpecValidator

from ....module_utils.engine.unit_names import NVIDIA_DRIVER
from ....module_utils.errors import Refused
from ....module_utils.formats.duration import to_seconds
from ....module_utils.formats.option_names import rename_options
from ....module_utils.limits import check_verify_options
from ....module_utils.system.maintenance.state import PATCH, REBOOT, REBOOTING
from ....modules.gpu_verify import OPTIONS as VERIFY_SPEC
from ...node_spec.source import read_node_spec
from ...roles.maintenance_settings import (
    BY_OPTION,
    SETTINGS,
    SHARED,
    ChangeOptions,
    DrainOptions,
    PatchOptions,
    Playbook,
    VerificationOptions,
)
from ...roles.options import read_choice, read_selected_units
from ...roles.signed_spec import read_unverified
from ...roles.units import (
    leaves_units_alone,
    manages_units,
    missing_section_error,
    named_units,
    read_section,
    units_of_section,
)
from ...variables import UNSET, InvalidVariable, Variables, is_empty
from ..model.options import ROLLBACK_SPEC, VERIFY_VARIABLES, Options, Section
from ..model.schedule import OVERDUE_DAYS, find_cutoff
from .settings import names_in_use, read_settings
from .task_files import has_no_tasks

NOT_FOR_REBOOT = ("fail_on",)  # workloads may have the GPUs again after a boot
UNATTENDED = {
    "keep_draining": True,
    "max_drain_days": 7,
    "skip_unreachable": True,
}
TIMER_OVERDUE_DAYS = 45


def read_options(variables: Variables, playbook: Playbook = "rollout") -> Options:
    """Return the host's options in rollout, reboot or reset, without its section. Raises InvalidVariable."""
    options = _complete(variables, playbook, read_settings(variables, playbook))
    return replace(options, gives_up_patch=_gives_up(options.patch))


def read_patch_options(variables: Variables, now: float) -> Options:
    """Return the host's options in patch, without its section. Raises InvalidVariable."""
    given = {"update_system": True, **read_settings(variables, PATCH)}
    given.setdefault("update_driver", given["update_system"])
    patch = PatchOptions(given)
    if given.get("unattended") and not patch.every:
        given["every"] = "month"
    if patch.every:
        given.setdefault("overdue_days", OVERDUE_DAYS[patch.every])
    if not (patch.update_system or patch.update_driver or patch.patch_tasks or patch.if_needed):
        raise InvalidVariable(
            "update_system is false, so patch would install nothing. Set bcd_patch_update_system: true, or name a task "
            "file that updates the host in bcd_patch_tasks."
        )
    try:
        cutoff = find_cutoff(patch.every, patch.since, now)
    except ValueError as error:
        raise InvalidVariable(str(error)) from None
    return replace(_complete(variables, "patch", given), cutoff=cutoff)


def _complete(variables: Variables, playbook: Playbook, given: dict[str, Any]) -> Options:
    if given.get("unattended"):
        deadline = {"overdue_days": TIMER_OVERDUE_DAYS, **read_settings(variables, REBOOT, only="overdue_days")}
        given = _with_unattended_defaults({**deadline, **given}, playbook)  # every timer has that deadline
    if playbook in REBOOTING:
        _settle_reboot_drain(given)
    gpu_test = {}
    if VerificationOptions(given).verify_gpus:
        gpu_test = _validate_verify_options(_verify_options(variables, playbook))
    servers = names_in_use(variables, BY_OPTION["servers"], playbook)
    servers.append("bcd_patch_servers" if playbook == PATCH else f"{SHARED}servers")
    return Options(playbook, given, gpu_test=gpu_test, servers_variable=servers[0])


def _with_unattended_defaults(given: Mapping[str, Any], playbook: Playbook) -> dict[str, Any]:
    defaults = dict(UNATTENDED)
    if given.get("keep_draining", True):  # the next run looks again, so this one need not wait for the jobs
        defaults.update(slurm_timeout=60, job_timeout=60)
    known = {setting.option for setting in SETTINGS if playbook in setting.playbooks}
    return {**{option: value for option, value in defaults.items() if option in known}, **given}


def _gives_up(patch: PatchOptions) -> bool:
    if patch.request or patch.if_needed or not patch.patch_tasks:
        return False
    return has_no_tasks(Path(patch.patch_tasks))


def _settle_reboot_drain(given: dict[str, Any]) -> None:
    """Fold cordon and drain into kubernetes, which they override."""
    mode = DrainOptions(given).kubernetes
    cordons = given.pop("cordon", mode != "ignore")
    if given.pop("drain", cordons and mode == "drain"):
        given["kubernetes"] = "drain"
    else:
        given["kubernetes"] = "cordon" if cordons else "ignore"


def read_max_disruption(variables: Variables) -> str:
    """Return the limit of the passes that a playbook runs without the section. Raises InvalidVariable."""
    return read_choice(variables, "bcd_converge_max_disruption", ("none", "service", "gpu"), "gpu")


def read_rollout_section(
    variables: Variables, change: ChangeOptions, units: Mapping[str, Any] | None = None
) -> Section:
    """Return the section in the variables, or one of these `units`. Raises InvalidVariable."""
    if leaves_units_alone(variables):
        return Section(is_given=False, only=None if change.remove_units else [])
    section = read_section(variables) if units is None else {"units": units}
    if not section:
        raise missing_section_error(variables)
    settings = units_of_section(section)
    only = _or_none(read_selected_units(variables))
    if not change.remove_units:
        only = [unit for unit in named_units(section) if only is None or unit in only]
    signed = section.get("signed_spec")
    rollback = _or_none(variables.get_parsed(ROLLBACK_SPEC))
    return Section(
        is_given=manages_units(section),
        settings=settings,
        only=only,
        removals=[unit for unit in named_units(section) if unit not in settings],
        spec=None if signed is None else read_unverified(signed),
        rollback_spec=None if rollback is None else read_unverified(rollback),
        rollback_envelope=rollback,
    )


def read_reboot_section(variables: Variables) -> Section:
    """Return whether the variables have a section for the plan after a reboot. Raises InvalidVariable."""
    spec = read_node_spec(variables)
    if spec and spec.is_signed and not spec.host:
        raise InvalidVariable("The signed NodeSpec has no host section to verify. Sign one that has it.")
    section = read_section(variables)
    driver = units_of_section(section).get(NVIDIA_DRIVER)
    return Section(is_given=bool(section), declared_driver=driver if isinstance(driver, Mapping) else {})


def _or_none(value: Any) -> Any:
    return None if value is UNSET else value


def _verify_options(variables: Variables, playbook: Playbook) -> dict[str, Any]:
    given = {}
    for name, variable in VERIFY_VARIABLES.items():
        if playbook in REBOOTING and name in NOT_FOR_REBOOT:
            continue
        value = variables.get(variable)
        if value is UNSET or is_empty(value):
            continue
        if name.endswith("timeout"):
            value = to_seconds(value)
        given[name] = value
    return given


def _validate_verify_options(given: Mapping[str, Any]) -> dict[str, Any]:
    """Return the options in their types. Raises InvalidVariable now, where gpu_verify would after the change."""
    validated: dict[str, Any] = {}
    for name, value in given.items():
        validation = ArgumentSpecValidator({name: VERIFY_SPEC[name]}).validate({name: value})
        if validation.error_messages:
            raise InvalidVariable(f"Invalid {VERIFY_VARIABLES[name]}: {validation.error_messages[0]}.")
        validated.update(validation.validated_parameters)
    try:
        check_verify_options(validated)
    except Refused as error:
        raise InvalidVariable(rename_options(error.message, VERIFY_VARIABLES, is_message=True)) from None
    return validated
