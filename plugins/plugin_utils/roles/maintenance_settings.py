# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The one declaration of the maintenance playbooks' options and defaults, from which all their variables follow.

An option of several playbooks is bcd_maintenance_<option>, which bcd_<playbook>_<option> overrides. patch also reads
bcd_reboot_<option>, which bcd_patch_<option> overrides. The declaration is here because every role checks the names.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Generic, Literal, TypeVar

from ...module_utils.formats.playbook_commands import variable_name

Playbook = Literal["rollout", "patch", "reboot", "reset"]
Kind = Literal[
    "flag",
    "time",
    "timeout",
    "days",
    "limit",
    "canary",
    "kubernetes",
    "names",
    "patterns",
    "losses",
    "tasks",
    "request",
    "gpus",
    "window",
    "period",
    "moment",
    "packages",
]
Value = TypeVar("Value")
Names = tuple[str, ...]

SHARED = "bcd_maintenance_"
ALL: tuple[Playbook, ...] = ("rollout", "patch", "reboot", "reset")


class Setting(Generic[Value]):
    """One option, as an attribute of its `Group`. `kind` selects its parser. Without `playbooks`, all have it."""

    def __init__(self, kind: Kind, *playbooks: Playbook, default: Value, variable: str = "") -> None:
        self.kind = kind
        self.playbooks = playbooks or ALL
        self.default = default
        self.variable = variable  # replaces bcd_<playbook>_<option>, and in patch bcd_reboot_<option>

    def __set_name__(self, group: type, name: str) -> None:
        self.option = name

    def __get__(self, group: Group | None, _type: type) -> Value:
        """Return the host's value, or on the class the default."""
        if group is None:
            return self.default
        value: Value = group.given.get(self.option, self.default)
        return value

    @property
    def shared_name(self) -> str:
        """The variable for all its playbooks, or "" if it has only one. patch shares reboot's variable."""
        return SHARED + self.option if len(set(self.playbooks) - {"patch"}) > 1 else ""

    def own_name(self, playbook: str) -> str:
        """Return the variable for one playbook."""
        if self.variable and playbook != "patch":
            return self.variable
        return variable_name(playbook, self.option)

    def names(self, playbook: str) -> list[str]:
        """Return the variables that a playbook reads, the decisive one first."""
        if playbook not in self.playbooks:
            return []
        owners = [playbook]
        if playbook == "patch" and ("reboot" in self.playbooks or self.variable):
            owners.append("reboot")
        return list(filter(None, (*map(self.own_name, owners), self.shared_name)))


class Group:
    """The options of one subject. `given` has the parsed values of those that are set."""

    def __init__(self, given: Mapping[str, Any]) -> None:
        self.given = given


class PoolOptions(Group):
    """When hosts may begin, and how many."""

    max_unavailable = Setting("limit", default="1")
    canary: Setting[int | str] = Setting("canary", "rollout", "patch", "reboot", default=1)  # a string is a percentage
    soak = Setting("time", "rollout", "patch", "reboot", default=0)
    window: Setting[tuple[Any, ...]] = Setting("window", default=())  # always open without any
    dry_run = Setting("flag", default=False)
    fail_on_skipped: Setting[bool | None] = Setting("flag", default=None)  # see maintenance/decide/skips.py
    unattended = Setting("flag", default=False)  # changes other defaults, in maintenance/variables/options.py
    skip_unreachable = Setting("flag", default=False)


class DrainOptions(Group):
    """How a host leaves its schedulers."""

    kubernetes = Setting("kubernetes", default="drain")
    cordon = Setting("flag", "patch", "reboot", default=True)  # this and `drain` are folded into `kubernetes`
    drain = Setting("flag", "patch", "reboot", default=True)
    wait_for_jobs = Setting("flag", default=True)
    evict_at_once = Setting("flag", default=False)
    job_timeout = Setting("time", default=3600)
    drain_timeout = Setting("time", default=300)
    slurm = Setting("flag", default=True)
    slurm_timeout = Setting("time", default=3600)
    keep_draining = Setting("flag", default=False)
    max_drain_days = Setting("days", "rollout", "patch", "reboot", default=0)  # 0 for no limit
    include_drained = Setting("flag", "rollout", default=False)
    skip_drained = Setting("flag", "patch", "reboot", default=True)
    drain_tasks = Setting("tasks", default="")

    @property
    def cordons(self) -> bool:
        return self.kubernetes != "ignore"

    @property
    def evicts(self) -> bool:
        return self.kubernetes == "drain"

    @property
    def takes_cordoned(self) -> bool:
        """Whether the run may take a Node that someone else has cordoned."""
        return self.include_drained or not self.skip_drained


class WorkloadOptions(Group):
    """What happens to the users of the GPUs that no scheduler moves."""

    restart_workloads = Setting("flag", default=True)
    servers: Setting[Names] = Setting("patterns", default=())
    jobs: Setting[Names] = Setting("patterns", default=())
    pause_services: Setting[Names] = Setting("names", default=())
    pause_containers: Setting[Names] = Setting("names", default=())
    keep_holds = Setting("flag", default=True)
    with_holds = Setting("flag", "patch", "reboot", default=False)
    ignore_processes = Setting("flag", "rollout", "patch", "reboot", default=False)
    ignore_containers = Setting("flag", "reset", default=False)
    ignore_cdi_specs = Setting("flag", "rollout", "patch", "reboot", default=False)
    ignore_declared_jobs = Setting("flag", default=False)

    @property
    def protects_declared_jobs(self) -> bool:
        return not (self.ignore_declared_jobs or self.ignore_processes)


class ChangeOptions(Group):
    """How a rollout applies its section."""

    rollback = Setting("flag", "rollout", default=False)
    retry = Setting("flag", "rollout", default=False)
    remove_units = Setting("flag", "rollout", default=False)


class PatchOptions(Group):
    """Which hosts are rebooted on request, and what they get first."""

    request = Setting("request", "patch", "reboot", default="")
    if_needed = Setting("flag", "patch", "reboot", default=False)
    patch_tasks = Setting("tasks", "patch", "reboot", default="")
    ignore_failed: Setting[Names] = Setting("patterns", "patch", "reboot", default=())
    overdue_days: Setting[int | None] = Setting("days", "patch", "reboot", default=None)  # 0 for never
    update_system = Setting("flag", "patch", default=False, variable="bcd_reboot_update_system")  # patch turns it on
    update_driver = Setting("flag", "patch", default=False, variable="bcd_reboot_update_driver")  # as update_system
    every = Setting("period", "patch", default="")
    since = Setting("moment", "patch", default=0)
    exclude: Setting[Names] = Setting("packages", "patch", default=())


class BootOptions(Group):
    """How any of the playbooks reboots a host."""

    without_driver = Setting("flag", default=False, variable="bcd_reboot_without_driver")
    ignore_next_boot = Setting("flag", default=False, variable="bcd_reboot_ignore_next_boot")
    again = Setting("flag", default=False, variable="bcd_reboot_again")
    reboot_timeout = Setting("timeout", default=1800, variable="bcd_reboot_timeout")


class ResetOptions(Group):
    """Which GPUs are reset, and how."""

    gpus: Setting[tuple[Any, ...]] = Setting("gpus", "reset", default=())
    allow_reboot = Setting("flag", "reset", default=False)


class VerificationOptions(Group):
    """What a host must pass before it returns to service."""

    verify_gpus = Setting("flag", default=True)
    ignore_lost: Setting[Names] = Setting("losses", default=())
    ready_timeout = Setting("time", default=300)
    stable_time = Setting("time", default=60)
    verify_tasks = Setting("tasks", default="")
    resume_tasks = Setting("tasks", default="")


SETTINGS = tuple(it for group in Group.__subclasses__() for it in vars(group).values() if isinstance(it, Setting))
SHARED_NAMES = frozenset(setting.shared_name for setting in SETTINGS) - {""}
OWN_NAMES = frozenset(name for it in SETTINGS for playbook in ALL for name in it.names(playbook)) - SHARED_NAMES
BY_OPTION = {setting.option: setting for setting in SETTINGS}
