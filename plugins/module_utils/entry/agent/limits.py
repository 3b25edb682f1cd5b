# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The changes that the agent leaves to a playbook, because it can neither drain nor reboot a host."""

from __future__ import annotations

from functools import partial

from ...converge.maintenance_status import rollout_status
from ...converge.order import Catalog
from ...engine.host import Host
from ...engine.lease import read_lease
from ...engine.plan import Unit
from ...engine.unit_names import MIG_LAYOUT, NVIDIA_DRIVER
from ...formats.playbook_commands import host_command
from ...operations.passes.hold_back import HoldBackPlans, is_disruptive
from ...system.maintenance.rollout_record import ROLLED_BACK
from ...system.maintenance.rollout_status import PLANNED
from ...units import registry

ROLL_OUT = f"With the host's section or spec, run {host_command('rollout')}."
NEEDS_ROLLOUT = f"The agent never reboots. {ROLL_OUT}"
NEEDS_RESTART = (
    f"{MIG_LAYOUT}: The new layout waits, because NVIDIA's device plugin or slurmd would keep handing out the old "
    f"devices, and the agent cannot restart them. {ROLL_OUT}"
)


def maintenance_reason(host: Host) -> str:
    """Describe the playbook that is working on the host or has left it unfinished, or return ""."""
    if lease := read_lease(host):
        return f"A playbook is running ({lease.holder})."
    status = rollout_status(host)
    if status is None or status["phase"] in (PLANNED, ROLLED_BACK):
        return ""
    return status["message"]


def limited_units(maintenance: str) -> Catalog:
    """Return the agent's catalog. `maintenance` is from `maintenance_reason`."""

    def load(name: str) -> Unit:
        unit = registry.unit(name)
        if maintenance:
            message = f"{name}: The agent begins no disruptive change during maintenance. {maintenance}"
            return unit.with_hook(HoldBackPlans(partial(is_disruptive, name), message))
        if name == NVIDIA_DRIVER:
            from ...units.nvidia_driver.sparing import SpareDriver

            return unit.with_hook(SpareDriver("HeldBack", NEEDS_ROLLOUT))
        if name == MIG_LAYOUT:
            from ...units.mig_layout.plan import outdates_daemons

            return unit.with_hook(HoldBackPlans(outdates_daemons, NEEDS_RESTART))
        return unit

    return load
