# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read and check the variables of the playbooks rollout, reboot and reset for one host."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path
from typing import Any, Literal, NamedTuple

from ansible.module_utils.common.arg_spec import ArgumentSpecValidator
from ansible.module_utils.parsing.convert_bool import BOOLEANS, boolean

from ...module_utils.errors import Refused
from ...module_utils.formats.duration import parse_seconds, to_seconds
from ...module_utils.formats.gpu_selector import to_selectors
from ...module_utils.formats.option_names import rename_options
from ...module_utils.limits import check_verify_options
from ...module_utils.nvidia.gpu import Select, parse_selects
from ...module_utils.system.abilities import KINDS as LOSSES
from ...module_utils.tenants.waivers import Waivers, requested_waivers
from ...modules.gpu_verify import OPTIONS as VERIFY_SPEC
from ..roles.options import read_choice, read_selected_units
from ..roles.signed_spec import read_unverified
from ..roles.units import leaves_units_alone, manages_units, missing_section_error, read_section, units_of_section
from ..variables import UNSET, InvalidVariable, Variables, empty_error, is_empty
from .budget import RebootOptions, parse_limit
from .task_files import task_file_problem

Playbook = Literal["rollout", "reboot", "reset"]

ROLLBACK_SPEC = "bcd_rollout_rollback_signed_spec"
NAME = re.compile(r"\w[\w.@:\\-]*")  # of a service or a container
REQUEST = re.compile(r"\w[\w.:+-]{0,79}", re.ASCII)
KUBERNETES = ("drain", "cordon", "ignore")
# The options that each playbook reads from its own variables, such as bcd_reset_slurm
FLAGS: dict[Playbook, tuple[str, ...]] = {
    "rollout": (
        "include_drained",
        "verify_gpus",
        "rollback",
        "retry",
        "remove_units",
        "ignore_processes",
        "ignore_cdi_specs",
    ),
    "reboot": ("with_holds", "cordon", "drain", "verify_gpus", "if_needed", "ignore_processes", "ignore_cdi_specs"),
    "reset": ("verify_gpus", "ignore_containers", "allow_reboot"),
}
COMMON_FLAGS = ("dry_run", "keep_holds", "slurm", "wait_for_jobs", "fail_on_skipped", "keep_draining")
NAME_LISTS = ("pause_services", "pause_containers")
REBOOT_FLAGS = ("again", "without_driver", "ignore_next_boot")  # every playbook reads these from bcd_reboot_*
TIMEOUTS = ("drain_timeout", "slurm_timeout", "job_timeout", "ready_timeout")
TASK_FILES = ("drain_tasks", "verify_tasks", "resume_tasks")
VERIFY_OPTIONS = (
    *("expected_gpus", "timeout", "dcgm_level", "dcgm_timeout", "skip", "fail_on"),
    *("expected_rdma_ports", "expected_rdma_rate", "require"),
)
VERIFY_VARIABLES = {name: f"bcd_verify_{name}" for name in VERIFY_OPTIONS}


class Options(NamedTuple):
    """The variables of a playbook for one host, and what the host's section means for them.

    `units` are the names in the section, `only` those to apply, or None for all including removals. `spec` and
    `rollback_spec` are the unverified contents of signed specs, or None without one. `verify` has the options of
    gpu_verify.
    """

    max_unavailable: str = "1"
    canary: int | str = 1  # a string is a percentage
    dry_run: bool = False
    rollback: bool = False
    retry: bool = False
    remove_units: bool = False
    kubernetes: str = "drain"
    slurm: bool = True
    verify_gpus: bool = True
    ignore_processes: bool = False
    ignore_containers: bool = False
    drain_timeout: int = 300
    slurm_timeout: int = 3600
    ready_timeout: int = 300
    drain_tasks: str = ""
    verify_tasks: str = ""
    resume_tasks: str = ""
    again: bool = False
    without_driver: bool = False
    ignore_next_boot: bool = False
    has_section: bool = True
    units: tuple[str, ...] = ()
    only: list[str] | None = None
    spec: dict[str, Any] | None = None
    rollback_spec: dict[str, Any] | None = None
    playbook: Playbook = "rollout"
    with_holds: bool = False
    keep_holds: bool = False
    wait_for_jobs: bool = False
    job_timeout: int = 3600
    reboot_timeout: int = 600
    soak: int = 0
    max_disruption: str = "gpu"
    gpus: tuple[Select, ...] = ()
    verify: Mapping[str, Any] = {}
    settings: Mapping[str, Any] = {}  # of `units`
    rollback_envelope: Any = None
    pause_services: tuple[str, ...] = ()
    pause_containers: tuple[str, ...] = ()
    fail_on_skipped: bool = False
    is_local: bool = False  # Ansible refuses to reboot through this connection
    allow_reboot: bool = False
    ignore_cdi_specs: bool = False
    ignore_lost: tuple[str, ...] = ()
    if_needed: bool = False
    request: str = ""
    patch_tasks: str = ""
    update_driver: bool = False
    keep_draining: bool = False
    include_drained: bool = False

    @property
    def has_patch(self) -> bool:
        """Whether a requested reboot changes packages first."""
        return bool(self.patch_tasks) or self.update_driver

    @property
    def has_request(self) -> bool:
        """Whether the reboot playbook takes more than the hosts with a waiting unit."""
        return self.if_needed or bool(self.request)

    @property
    def task_files(self) -> tuple[str, ...]:
        """The user's task files."""
        return tuple(filter(None, (self.drain_tasks, self.patch_tasks, self.verify_tasks, self.resume_tasks)))

    @property
    def waivers(self) -> Waivers:
        """The tenants that the operator has chosen not to wait for."""
        return requested_waivers(
            ignore_processes=self.ignore_processes,
            ignore_containers=self.ignore_containers,
            ignore_slurm=not self.slurm,
        )

    @property
    def signed_rollback(self) -> dict[str, Any]:
        """The option of rollout_state that carries the rollback's signed spec, if there is one."""
        if self.rollback_spec is None:
            return {}
        return {"signed_spec": self.rollback_envelope}

    def for_reboot(self) -> RebootOptions:
        """Return the options by which a host's availability is judged."""
        return RebootOptions(
            again=self.again or self.retry,
            with_holds=self.with_holds,
            cordon=self.kubernetes != "ignore",
            drain=self.kubernetes == "drain",
            dry_run=self.dry_run,
            max_unavailable=parse_limit(self.max_unavailable, self.variable("max_unavailable")),
            without_driver=self.without_driver,
            ignore_next_boot=self.ignore_next_boot,
            slurm=self.slurm,
            include_drained=self.include_drained,
        )

    def variable(self, option: str) -> str:
        """Return the name of the variable that sets an option."""
        return f"bcd_{self.playbook}_{option}"


def read_options(variables: Variables, with_section: bool, playbook: Playbook = "rollout") -> Options:
    """Return the host's options. Raises InvalidVariable."""
    prefix, is_reboot = f"bcd_{playbook}_", playbook == "reboot"
    given: dict[str, Any] = {
        **{name: _flag(variables, prefix + name, is_reboot) for name in (*COMMON_FLAGS, *FLAGS[playbook])},
        **{name: _flag(variables, f"bcd_reboot_{name}", is_reboot) for name in REBOOT_FLAGS},
        **{name: _parsed(variables, prefix + name, parse_seconds, is_reboot) for name in TIMEOUTS},
        **{name: _parsed(variables, prefix + name, _names, may_be_empty=True) for name in NAME_LISTS},
        **{name: _task_file(variables, prefix + name) for name in TASK_FILES},
        "ignore_lost": _parsed(variables, f"{prefix}ignore_lost", _losses, may_be_empty=True),
        "reboot_timeout": _parsed(variables, "bcd_reboot_timeout", partial(parse_seconds, lowest=1), is_reboot),
        "max_unavailable": _parsed(variables, f"{prefix}max_unavailable", _limit),
    }
    if given["keep_draining"] is True and given["wait_for_jobs"] is UNSET:
        given["wait_for_jobs"] = True
    if is_reboot:
        _add_reboot_options(variables, given)
    else:
        given.update(kubernetes=read_choice(variables, f"{prefix}kubernetes", KUBERNETES, "drain"))
        given.update(verify=_verify_options(variables))
    if playbook != "reset":
        given.update(canary=_parsed(variables, f"{prefix}canary", _canary))
        given.update(soak=_parsed(variables, f"{prefix}soak", parse_seconds))
    if playbook == "reset":
        given.update(gpus=_parsed(variables, f"{prefix}gpus", _selects))
    if with_section:
        given.update(_section(variables))
    options = Options(playbook=playbook, **{name: value for name, value in given.items() if value is not UNSET})
    if options.verify and options.verify_gpus:
        _check_verify_options(options.verify)
    only = options.only
    if not options.remove_units:
        only = [unit for unit in options.units if only is None or unit in only]
    return options._replace(only=only)


def _add_reboot_options(variables: Variables, given: dict[str, Any]) -> None:
    """Add the options that only the reboot playbook has. A request spares pods and jobs by default."""
    given["request"] = _parsed(variables, "bcd_reboot_request", _request, may_be_empty=True)
    given["patch_tasks"] = _task_file(variables, "bcd_reboot_patch_tasks")
    given["update_driver"] = _flag(variables, "bcd_reboot_update_driver", may_be_empty=True)
    cordons = given.pop("cordon") is not False
    has_request = given["if_needed"] is True or given["request"] is not UNSET
    for name in ("drain", "wait_for_jobs"):
        if given[name] is UNSET:
            given[name] = has_request and cordons

    if given.pop("drain"):
        given["kubernetes"] = "drain"
    else:
        given["kubernetes"] = "cordon" if cordons else "ignore"


def read_max_disruption(variables: Variables) -> str:
    """Return the limit of the passes that a playbook runs without the section. Raises InvalidVariable."""
    return read_choice(variables, "bcd_converge_max_disruption", ("none", "service", "gpu"), "gpu")


def _section(variables: Variables) -> dict[str, Any]:
    if leaves_units_alone(variables):
        return {"has_section": False, "max_disruption": read_max_disruption(variables)}
    section = read_section(variables)
    if not section:
        raise missing_section_error(variables)
    specs = {"spec": section.get("signed_spec"), "rollback_spec": variables.get(ROLLBACK_SPEC)}
    settings = units_of_section(section)
    return {
        "has_section": manages_units(section),
        "units": tuple(settings),
        "settings": settings,
        "only": read_selected_units(variables),
        "max_disruption": read_max_disruption(variables),
        "rollback_envelope": specs["rollback_spec"],
        **{name: read_unverified(spec) for name, spec in specs.items() if spec is not UNSET and spec is not None},
    }


def _verify_options(variables: Variables) -> dict[str, Any]:
    given = {}
    for name, variable in VERIFY_VARIABLES.items():
        value = variables.get(variable)
        if value is UNSET or is_empty(value):
            continue
        if name.endswith("timeout"):
            value = to_seconds(value)
        given[name] = value
    return given


def _check_verify_options(given: Mapping[str, Any]) -> None:
    """The module would refuse them only after the change, which would fail the host."""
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


def _flag(variables: Variables, name: str, may_be_empty: bool) -> Any:
    variables.check_boolean(name)
    value = variables.get(name)
    if is_empty(value) and not may_be_empty:
        raise empty_error(name, value, "true or false")
    return UNSET if value is UNSET or is_empty(value) else boolean(value)


def _parsed(variables: Variables, name: str, parse: Callable[[Any, str], Any], may_be_empty: bool = False) -> Any:
    value = variables.get(name)
    try:
        return UNSET if value is UNSET or (may_be_empty and is_empty(value)) else parse(value, name)
    except ValueError as error:
        raise InvalidVariable(str(error)) from None


def _limit(value: Any, name: str) -> str:
    parse_limit(value, name)
    return str(value)


def _names(value: Any, name: str) -> tuple[str, ...]:
    """Parse a list of names. The command line and AWX's surveys give it as text."""
    names = value.replace(",", " ").split() if isinstance(value, str) else value
    if not isinstance(names, (list, tuple)) or not all(
        isinstance(item, str) and NAME.fullmatch(item) for item in names
    ):
        raise ValueError(f"Invalid {name} {value!r}: use a list of names, or names separated by commas.")
    return tuple(dict.fromkeys(map(str, names)))


def _losses(value: Any, name: str) -> tuple[str, ...]:
    losses = _names(value, name)
    if not set(losses) <= set(LOSSES):
        raise ValueError(f"Invalid {name} {value!r}: choose from {', '.join(LOSSES)}.")
    return losses


def _request(value: Any, name: str) -> str:
    """Parse the name of a request. Taken for a name, "false" would reboot every host."""
    text = str(value)
    if text.lower() in (*BOOLEANS, "none", "null") or not REQUEST.fullmatch(text):
        raise ValueError(f"Invalid {name} {value!r}: use a name without spaces, such as 2026-12, or leave it empty.")
    return text


def _selects(value: Any, name: str) -> tuple[Select, ...]:
    try:
        selects = parse_selects(to_selectors(value), name) if value or value == 0 else ()
    except Refused as error:
        raise ValueError(error.message) from None
    if not selects:
        raise ValueError(f"{name} is empty: name the GPUs, or unset it to reset those whose verdict is reset.")
    return selects


def _canary(value: Any, name: str) -> int | str:
    limit = parse_limit(value, name)
    return f"{limit.number}%" if limit.percent else limit.number


def _task_file(variables: Variables, name: str) -> Any:
    value = variables.get(name)
    if value is UNSET or is_empty(value):
        return UNSET
    path = Path(str(value)).absolute()
    if not path.is_file():
        raise InvalidVariable(f"Invalid {name} {value!r}: the controller has no file {path}.")
    if problem := task_file_problem(path):
        raise InvalidVariable(f"Invalid {name} {value!r}: {problem}.")
    return str(path)
