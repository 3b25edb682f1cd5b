# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The one declaration of the settings of rollout, reboot and reset, from which all their variables follow.

A setting of several playbooks is bcd_maintenance_<option>, which bcd_<playbook>_<option> overrides.
"""

from __future__ import annotations

from typing import Literal, NamedTuple

Playbook = Literal["rollout", "reboot", "reset"]
Kind = Literal[
    "flag",
    "time",
    "timeout",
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
]

SHARED = "bcd_maintenance_"
ALL: tuple[Playbook, ...] = ("rollout", "reboot", "reset")


class Setting(NamedTuple):
    """`option` is the field of `Options`. With `variable`, each of the playbooks has that as its own name."""

    option: str
    kind: Kind
    playbooks: tuple[Playbook, ...] = ALL
    variable: str = ""

    @property
    def shared_name(self) -> str:
        """The variable for all its playbooks, or "" if it has only one."""
        return SHARED + self.option if len(self.playbooks) > 1 else ""

    def own_name(self, playbook: str) -> str:
        """Return the variable for one playbook."""
        return self.variable or f"bcd_{playbook}_{self.option}"


SETTINGS = (
    # The waves
    Setting("max_unavailable", "limit"),
    Setting("canary", "canary", ("rollout", "reboot")),
    Setting("soak", "time", ("rollout", "reboot")),
    Setting("window", "window"),
    Setting("dry_run", "flag"),
    Setting("fail_on_skipped", "flag"),
    # The drain
    Setting("kubernetes", "kubernetes"),
    Setting("cordon", "flag", ("reboot",)),
    Setting("drain", "flag", ("reboot",)),
    Setting("wait_for_jobs", "flag"),
    Setting("job_timeout", "time"),
    Setting("drain_timeout", "time"),
    Setting("slurm", "flag"),
    Setting("slurm_timeout", "time"),
    Setting("keep_draining", "flag"),
    Setting("include_drained", "flag", ("rollout",)),
    Setting("restart_workloads", "flag"),
    Setting("servers", "patterns"),
    Setting("jobs", "patterns"),
    Setting("pause_services", "names"),
    Setting("pause_containers", "names"),
    Setting("keep_holds", "flag"),
    Setting("ignore_processes", "flag", ("rollout", "reboot")),
    Setting("drain_tasks", "tasks"),
    # The change
    Setting("rollback", "flag", ("rollout",)),
    Setting("retry", "flag", ("rollout",)),
    Setting("remove_units", "flag", ("rollout",)),
    Setting("ignore_cdi_specs", "flag", ("rollout", "reboot")),
    Setting("request", "request", ("reboot",)),
    Setting("if_needed", "flag", ("reboot",)),
    Setting("patch_tasks", "tasks", ("reboot",)),
    Setting("update_system", "flag", ("reboot",)),
    Setting("update_driver", "flag", ("reboot",)),
    Setting("with_holds", "flag", ("reboot",)),
    Setting("without_driver", "flag", variable="bcd_reboot_without_driver"),
    Setting("ignore_next_boot", "flag", variable="bcd_reboot_ignore_next_boot"),
    Setting("again", "flag", variable="bcd_reboot_again"),
    Setting("reboot_timeout", "timeout", variable="bcd_reboot_timeout"),
    Setting("gpus", "gpus", ("reset",)),
    Setting("ignore_containers", "flag", ("reset",)),
    Setting("allow_reboot", "flag", ("reset",)),
    # The return to service
    Setting("verify_gpus", "flag"),
    Setting("ignore_lost", "losses"),
    Setting("ready_timeout", "time"),
    Setting("stable_time", "time"),
    Setting("verify_tasks", "tasks"),
    Setting("resume_tasks", "tasks"),
)
SHARED_NAMES = frozenset(setting.shared_name for setting in SETTINGS) - {""}
OWN_NAMES = frozenset(setting.own_name(playbook) for setting in SETTINGS for playbook in setting.playbooks)
