# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The result of the lookup rollout_options, which the superseded filters take."""

from __future__ import annotations

from typing import Any, NamedTuple

from ...module_utils.tenants.waivers import Waivers, requested_waivers
from .budget import RebootOptions, parse_limit

ROLLBACK_SPEC = "bcd_rollout_rollback_signed_spec"


class Options(NamedTuple):
    """The variables of a playbook for one host, and what the host's section means for them.

    `units` are the names in the section, `only` those to apply, or None for all including removals. `spec` and
    `rollback_spec` are the unverified contents of signed specs, or None without one.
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
    has_section: bool = True
    units: tuple[str, ...] = ()
    only: list[str] | None = None
    spec: dict[str, Any] | None = None
    rollback_spec: dict[str, Any] | None = None

    @property
    def waivers(self) -> Waivers:
        """The tenants that the operator has chosen not to wait for."""
        return requested_waivers(
            ignore_processes=self.ignore_processes,
            ignore_containers=self.ignore_containers,
            ignore_slurm=not self.slurm,
        )

    def for_reboot(self) -> RebootOptions:
        """Return the options by which a host's availability is judged."""
        return RebootOptions(
            again=self.again or self.retry,
            cordon=self.kubernetes != "ignore",
            drain=self.kubernetes == "drain",
            dry_run=self.dry_run,
            max_unavailable=parse_limit(self.max_unavailable, "bcd_rollout_max_unavailable"),
            without_driver=self.without_driver,
            slurm=self.slurm,
        )
