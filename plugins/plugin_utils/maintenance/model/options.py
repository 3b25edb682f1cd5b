# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the site asks of one host. roles/maintenance_settings.py declares the options."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Literal, NamedTuple

from ....module_utils.system.maintenance.declarations import Declarations
from ....module_utils.system.maintenance.state import PATCH
from ...roles.maintenance_settings import (
    BY_OPTION,
    SETTINGS,
    SHARED,
    BootOptions,
    ChangeOptions,
    DrainOptions,
    PatchOptions,
    Playbook,
    PoolOptions,
    ResetOptions,
    VerificationOptions,
    WorkloadOptions,
)

ROLLBACK_SPEC = "bcd_rollout_rollback_signed_spec"
VERIFY_OPTIONS = (
    *("expected_gpus", "timeout", "dcgm_level", "dcgm_timeout", "skip", "fail_on"),
    *("expected_rdma_ports", "expected_rdma_rate", "require"),
)
VERIFY_VARIABLES = {name: f"bcd_verify_{name}" for name in VERIFY_OPTIONS}
# The options that a printed command carries from one playbook to another.
CARRIED = ("pause_services", "pause_containers", "keep_holds", "restart_workloads", "servers", "jobs")

RunLocation = Literal["elsewhere", "host", "container"]  # of Ansible; the container is one on the host

ONE_OFF = "once-"  # begins the name of a request that bcd has advised for a few hosts


class Section(NamedTuple):
    """The units that a rollout brings to the host."""

    is_given: bool = True
    settings: Mapping[str, Any] = {}  # by unit
    only: list[str] | None = None  # the units to apply, or None for all, including removals
    removals: Sequence[str] = ()  # the units that it names as absent or unmanaged
    spec: dict[str, Any] | None = None  # the unverified content of a signed spec
    rollback_spec: dict[str, Any] | None = None
    rollback_envelope: Any = None
    declared_driver: Mapping[str, Any] = {}  # for a patch, which applies no unit
    source: Mapping[str, Any] = {}  # the options that name its writer, with which a host predicts merged settings

    @property
    def units(self) -> tuple[str, ...]:
        return tuple(self.settings)

    def selects(self, unit: str) -> bool:
        """Return whether the rollout applies the unit if the section has it, or else removes it."""
        return self.only is None or unit in self.only

    def applies(self, unit: str) -> bool:
        """Return whether the rollout's own passes converge the unit."""
        return unit in self.settings and self.selects(unit)

    @property
    def signed_rollback(self) -> dict[str, Any]:
        """The option of record_rollout that carries the rollback's signed spec, if there is one."""
        if self.rollback_spec is None:
            return {}
        return {"signed_spec": self.rollback_envelope}


@dataclass
class Options:
    """The variables of a playbook for one host, by subject."""

    playbook: Playbook = "rollout"
    given: Mapping[str, Any] = field(default_factory=dict)  # the options that are set
    section: Section = field(default_factory=Section)
    gpu_test: Mapping[str, Any] = field(default_factory=dict)  # the options of gpu_verify
    max_disruption: str = "gpu"
    run_location: RunLocation = "elsewhere"
    gives_up_patch: bool = False  # a run of reboot has an empty file of patch tasks, and no request
    cutoff: int = 0  # a Unix time; patch takes the hosts whose last patch is older
    is_dry: bool = False
    shows_diff: bool = False
    servers_variable: str = f"{SHARED}servers"  # the one that is in effect

    @property
    def declarations(self) -> Declarations:
        return Declarations(self.workloads.servers, self.workloads.jobs)

    def __post_init__(self) -> None:
        self.pool = PoolOptions(self.given)
        self.drain = DrainOptions(self.given)
        self.workloads = WorkloadOptions(self.given)
        self.change = ChangeOptions(self.given)
        self.patch = PatchOptions(self.given)
        self.boot = BootOptions(self.given)
        self.reset = ResetOptions(self.given)
        self.verification = VerificationOptions(self.given)

    @property
    def is_local(self) -> bool:
        """Whether the host's reboot would end the run."""
        return self.run_location != "elsewhere"

    @property
    def task_files(self) -> tuple[str, ...]:
        """The site's task files."""
        paths = (self.given.get(setting.option) for setting in SETTINGS if setting.kind == "tasks")
        return tuple(filter(None, paths))

    def subset(self, *names: str) -> dict[str, Any]:
        """Return those of these options that are set."""
        return {name: self.given[name] for name in names if name in self.given}

    def variable(self, option: str) -> str:
        """Return the variable that decides an option in this playbook."""
        return BY_OPTION[option].own_name(self.playbook)

    @property
    def restart_switch(self) -> str:
        """The variable for restart_workloads to put into the inventory."""
        return self.variable("restart_workloads") if self.playbook == PATCH else f"{SHARED}restart_workloads"
