# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read and check the variables of the playbooks rollout, reboot and reset for one host."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from ansible.module_utils.common.arg_spec import ArgumentSpecValidator

from ...module_utils.errors import Refused
from ...module_utils.formats.duration import to_seconds
from ...module_utils.formats.option_names import rename_options
from ...module_utils.limits import check_verify_options
from ...module_utils.nvidia.gpu import Select
from ...module_utils.tenants.waivers import Waivers, requested_waivers
from ...modules.gpu_verify import OPTIONS as VERIFY_SPEC
from ..roles.maintenance_settings import SHARED, Playbook
from ..roles.options import read_choice, read_selected_units
from ..roles.signed_spec import read_unverified
from ..roles.units import leaves_units_alone, manages_units, missing_section_error, read_section, units_of_section
from ..variables import UNSET, InvalidVariable, Variables, is_empty
from .budget import RebootOptions, parse_limit
from .settings import read_settings
from .window import Window

ROLLBACK_SPEC = "bcd_rollout_rollback_signed_spec"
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
    stable_time: int = 60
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
    restart_workloads: bool = False
    servers: tuple[str, ...] = ()
    servers_variable: str = f"{SHARED}servers"  # the one that is in effect
    jobs: tuple[str, ...] = ()
    spared: tuple[str, ...] = ()  # the workloads that are not in the way of a reset
    fail_on_skipped: bool = False
    is_local: bool = False  # Ansible refuses to reboot through this connection
    allow_reboot: bool = False
    ignore_cdi_specs: bool = False
    ignore_lost: tuple[str, ...] = ()
    if_needed: bool = False
    request: str = ""
    patch_tasks: str = ""
    update_driver: bool = False
    update_system: bool = False
    keep_draining: bool = False
    include_drained: bool = False
    window: tuple[Window, ...] = ()  # always open without any

    @property
    def has_patch(self) -> bool:
        """Whether a requested reboot changes packages first."""
        return bool(self.patch_tasks) or self.update_driver or self.update_system

    @property
    def has_request(self) -> bool:
        """Whether the reboot playbook takes more than the hosts with a waiting unit."""
        return self.if_needed or bool(self.request)

    @property
    def pauses_workloads(self) -> bool:
        """Whether the site has asked to pause more than the known monitors."""
        return bool(self.restart_workloads or self.pause_services or self.pause_containers)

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


def read_options(
    variables: Variables, with_section: bool, playbook: Playbook = "rollout", units: Mapping[str, Any] | None = None
) -> Options:
    """Return the host's options. `units` replace the section in the variables. Raises InvalidVariable."""
    given = read_settings(variables, playbook)
    if variables.get(own_servers := f"bcd_{playbook}_servers") is not UNSET:
        given["servers_variable"] = own_servers
    if given.get("keep_draining"):
        given.setdefault("wait_for_jobs", True)
    if playbook == "reboot":
        _settle_reboot_drain(given)
    else:
        given.update(verify=_verify_options(variables))
    if with_section:
        given.update((name, value) for name, value in _section(variables, units).items() if value is not UNSET)
    options = Options(playbook=playbook, **given)
    if options.verify and options.verify_gpus:
        _check_verify_options(options.verify)
    only = options.only
    if not options.remove_units:
        only = [unit for unit in options.units if only is None or unit in only]
    return options._replace(only=only)


def _settle_reboot_drain(given: dict[str, Any]) -> None:
    """Fold cordon and drain into kubernetes, which they override. A run that spares workloads drains by default."""
    spares = bool(given.get("if_needed") or given.get("request") or given.get("restart_workloads"))
    mode = given.get("kubernetes", "drain" if spares else "cordon")
    cordons = given.pop("cordon", mode != "ignore")
    given.setdefault("wait_for_jobs", spares and cordons)
    if given.pop("drain", cordons and mode == "drain"):
        given["kubernetes"] = "drain"
    else:
        given["kubernetes"] = "cordon" if cordons else "ignore"


def read_max_disruption(variables: Variables) -> str:
    """Return the limit of the passes that a playbook runs without the section. Raises InvalidVariable."""
    return read_choice(variables, "bcd_converge_max_disruption", ("none", "service", "gpu"), "gpu")


def _section(variables: Variables, units: Mapping[str, Any] | None) -> dict[str, Any]:
    if leaves_units_alone(variables):
        return {"has_section": False, "max_disruption": read_max_disruption(variables)}
    section = read_section(variables) if units is None else {"units": units}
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
