# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Checks of the tenants that the reboot playbook would disturb, and of whether its reboot is still due."""

from __future__ import annotations

from collections.abc import Sequence

from .....module_utils.tenants.model import Kind, Tenant
from .....module_utils.tenants.table import Action, blockers
from .....module_utils.tenants.waivers import Waivers
from ...model.blocker import PACKAGES_UNAVAILABLE, Reason, Remedy
from ..remedies import describe_owners, describe_users
from ..situation import Moment, Situation
from ..work.patch import reboot_without_update, refuse_undeclared_driver, refuse_undeclared_version


def host_has_hold_or_vm(situation: Situation) -> Reason | None:
    """A hold or a virtual machine keeps the host up. A Kubernetes hold does while it has pods that will stay."""
    if situation.options.workloads.with_holds:
        return None
    pods_will_leave = situation.options.drain.evicts and situation.moment is not Moment.DRAINED
    has_pods = any(tenant.kind is Kind.POD for tenant in situation.tenants)
    waiver = situation.cordon_waiver if pods_will_leave or not has_pods else Waivers.NONE
    servers = {guest.pid for guest in situation.server_guests}
    found = blockers([it for it in situation.remaining if it.pid not in servers], Action.ROLLOUT, waivers=waiver)
    if situation.facts.node and not pods_will_leave and not blockers(found, Action.ROLLOUT, waivers=Waivers.CORDON):
        return describe_owners(
            found, f"evict their pods with the extra variable {situation.options.variable('drain')}=true"
        )
    return describe_owners(
        found, f"reboot anyway with the extra variable {situation.options.variable('with_holds')}=true"
    )


def workload_would_survive_drain(situation: Situation) -> Reason | None:
    """A workload that the reboot must not end will outlast the drain."""
    workloads = _workloads(situation)
    lasting = situation.outlasting(workloads)
    if not lasting:
        return None
    named = [tenant for tenant in workloads if tenant in lasting or situation.pause.client_of(tenant)]
    return describe_users("The host is in use", named, situation, "ignore_processes")


def workload_remains_after_drain(situation: Situation) -> Reason | None:
    """The drained host still has a workload that the reboot must not end."""
    return describe_users("The host is in use", _workloads(situation), situation, "ignore_processes")


def _workloads(situation: Situation) -> Sequence[Tenant]:
    """Return the workloads that the reboot waits for."""
    return () if situation.options.workloads.ignore_processes else situation.ended.gpu_users


def driver_update_would_break_cdi_spec(situation: Situation) -> Reason | None:
    """Containers would get no GPU if the patch brought a new driver."""
    nvidia = situation.facts.nvidia
    if not nvidia.fragile_cdi_specs or situation.options.workloads.ignore_cdi_specs:
        return None
    if situation.work.reboot.open_record or nvidia.driver.has_mismatch:  # the host needs its repair either way
        return None
    override = situation.options.variable("ignore_cdi_specs")
    return Reason(
        f"If the patch updates the driver, containers get no GPU from {', '.join(nvidia.fragile_cdi_specs)}.",
        "Converge container-toolkit with cdi: true first.\n"
        f"If the driver stays, or your own service regenerates the spec, add the extra variable {override}=true.",
    )


def update_is_refused(situation: Situation) -> Reason | None:
    """The host cannot read or install its updates. A kept drain outlasts that, which the sequence sees to."""
    refusal = situation.work.reboot.reading.refusal
    if refusal is None or situation.facts.stored.kept_drain:
        return None
    recovery = reboot_without_update(situation.facts, situation.work.reboot)
    return Reason(refusal.cause, refusal.fix, Remedy(first_run=recovery))


def update_brings_undeclared_driver(situation: Situation) -> Reason | None:
    """The host has not applied the branch or version in its variables, so nothing keeps the update to it."""
    updates = situation.work.reboot.reading.updates
    driver = updates["versions"]["driver"] if updates else ""
    return refuse_undeclared_driver(situation.facts, situation.options, driver)


def update_obeys_undeclared_version(situation: Situation) -> Reason | None:
    """The host has not applied the deletion of its `version`, so the update would leave the driver out."""
    return refuse_undeclared_version(situation.options, situation.work.reboot.reading.updates)


def timer_waits_for_mirror(situation: Situation) -> Reason | None:
    """A package source is down, and a later run follows by itself. After a day, the summary fails the host."""
    refusal = situation.work.reboot.reading.refusal
    is_timer = situation.options.pool.unattended and not situation.options.is_dry
    return update_is_refused(situation) if is_timer and refusal and refusal.code == PACKAGES_UNAVAILABLE else None


def is_no_longer_needed(situation: Situation) -> Reason | None:
    """The host has lost its reasons for a reboot since the preview."""
    boot = situation.facts.boot
    reboot = situation.work.reboot
    is_repeat = reboot.units and boot.rebooted_for and boot.id == situation.start.boot.id  # no pass records that need
    if boot.reasons or reboot.request_reason or is_repeat:
        return None
    return Reason("The host no longer needs a reboot: it was rebooted or reconfigured since the run began.")
