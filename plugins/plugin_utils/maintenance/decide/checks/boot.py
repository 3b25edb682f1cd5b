# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Checks of whether the host would come back whole from a reboot, or from a reload of its driver."""

from __future__ import annotations

from collections.abc import Mapping

from .....module_utils.engine.codes import DRIVER_PROBLEMS, OTHER_MODULE_MISSING
from .....module_utils.engine.unit_names import MIG_LAYOUT, NVIDIA_DRIVER
from .....module_utils.formats.playbook_commands import IF_NEEDED
from .....module_utils.system.maintenance.abilities import DEVICES
from .....module_utils.system.maintenance.patch_record import REBOOT_BY_HAND
from .....module_utils.system.maintenance.state import PATCH, REBOOT, NextRun
from .....module_utils.system.maintenance.updates import advise_without_kernel
from .....module_utils.system.packages.model import version_key
from .....module_utils.tenants.model import describe
from ....sentences import join_lines, sentences
from ...model.blocker import Reason, Remedy, join_reasons
from ...model.facts import Facts
from ...model.options import Options
from ...model.work import WorkKind
from ..regressions import advise_accepting
from ..remedies import advise_pause
from ..rollback_advice import refuse_abandoned_kernel, versions_to_boot
from ..situation import Situation
from ..work.plans import may_repair_boot

OWN_MACHINE = "Ansible cannot reboot its own machine."


def next_boot_is_broken(situation: Situation) -> Reason | None:
    """The default boot entry would not work, or has the kernel that the host went back from."""
    boot = situation.facts.boot.next
    if refusal := refuse_abandoned_kernel(situation.facts, situation.options, boot.release):
        return refusal
    if problem := describe_boot("The next boot is broken", boot.problems, situation.options):
        return join_reasons(Reason(fix=_advise_without_new_kernel(situation)), problem)
    return None


def _advise_without_new_kernel(situation: Situation) -> str:
    """Return the fix for an update whose kernel lacks a module, or ""."""
    boot = situation.facts.boot
    release = boot.next.release or boot.kernel
    lacks_module = "ModuleMissing" in boot.next.problems or OTHER_MODULE_MISSING in boot.next.problems
    is_new = version_key(release) > version_key(boot.kernel)
    if lacks_module and is_new and situation.work.reboot.request.has_update:
        return advise_without_kernel(release, boot.old_kernel_commands, has_debs=boot.has_debs)
    return ""


def patch_would_boot_abandoned_kernel(situation: Situation) -> Reason | None:
    """The updates have no newer kernel than the one that the host went back from, which would boot."""
    updates = situation.work.reboot.reading.updates
    kernel = versions_to_boot(situation.facts, updates["versions"])["kernel"] if updates else None
    return refuse_abandoned_kernel(situation.facts, situation.options, kernel)


def next_boot_would_stay_broken(situation: Situation) -> Reason | None:
    """The default boot entry would not work, and the work before the reboot cannot repair it."""
    if WorkKind.PATCH in situation.work.kinds or may_repair_boot(
        situation.facts.boot.next.problems, situation.work.change.units
    ):
        return None
    return next_boot_is_broken(situation)


def next_boot_is_unreadable(situation: Situation) -> Reason | None:
    """The default boot entry cannot be read."""
    error = situation.facts.error("next_kernel")
    if not error or situation.options.boot.without_driver or situation.options.boot.ignore_next_boot:
        return None
    fix = f"Fix that, or reboot anyway with the extra variable {situation.options.variable('without_driver')}=true."
    return Reason(f"Cannot check the next kernel: {error}", fix)


def next_boot_is_unreadable_without_patch(situation: Situation) -> Reason | None:
    """The default boot entry cannot be read, and no patch comes first."""
    return None if WorkKind.PATCH in situation.work.kinds else next_boot_is_unreadable(situation)


def menu_lacks_newest_kernel(situation: Situation) -> Reason | None:
    """A patch has left its kernel out of the menu, so the old one would boot."""
    if not situation.work.reboot.request.is_given:  # the operator gives the patch up
        return None
    return describe_boot(
        "The newest kernel did not reach the boot menu", situation.facts.boot.next.menu_problems, situation.options
    )


def describe_boot(summary: str, problems: Mapping[str, str], options: Options) -> Reason | None:
    """Return why these problems forbid a reboot, if they do."""
    comes_up = all(reason in DRIVER_PROBLEMS for reason in problems)
    if not problems or options.boot.ignore_next_boot or (comes_up and options.boot.without_driver):
        return None
    override = options.variable("without_driver" if comes_up else "ignore_next_boot")
    cause = join_lines(f"{summary}, so the host is not rebooted.", *map(sentences, problems.values()))
    return Reason(cause, f"To reboot anyway, add the extra variable {override}=true.")


def mig_would_not_return(situation: Situation) -> Reason | None:
    """Nothing would recreate the MIG devices."""
    options = situation.options
    if (
        situation.facts.nvidia.mig_returns is not False
        or options.section.applies(MIG_LAYOUT)
        or DEVICES in options.verification.ignore_lost
    ):
        return None
    return Reason(
        "The host would lose its MIG devices, because no known service recreates them.",
        f"Apply {MIG_LAYOUT} with the present layout, which the adopt playbook shows.\n"
        f"To go on without them, {advise_accepting(options, [DEVICES])}.",
    )


def host_is_controller(situation: Situation) -> Reason | None:
    """The host is the controller."""
    if not situation.options.is_local:
        return None
    return Reason(OWN_MACHINE, "Run the playbook from another one, or reboot the host yourself.")


def controller_is_unattended(situation: Situation) -> Reason | None:
    """The host is the controller, and nobody is there to reboot it."""
    return host_is_controller(situation) if situation.options.pool.unattended else None


def controller_cannot_patch_itself(situation: Situation) -> Reason | None:
    """Only the playbook patch leaves the reboot to the operator. Its drain or update could end its own container."""
    options = situation.options
    if options.playbook == PATCH and WorkKind.PATCH in situation.work.kinds and options.run_location == "host":
        return None
    return host_is_controller(situation)


def controller_awaits_reboot(situation: Situation) -> Reason | None:
    """The controller has its updates, and would boot."""
    if not (situation.options.is_local and situation.facts.awaits_manual_reboot):
        return None
    return None if next_boot_is_broken(situation) else Reason(REBOOT_BY_HAND)


def change_would_reboot_controller(situation: Situation) -> Reason | None:
    """The host is the controller, and its change needs a reboot."""
    if not situation.options.is_local:
        return None
    refusal = Reason(OWN_MACHINE, "Run the rollout from another one.")
    change = situation.work.change
    nvidia = situation.facts.nvidia
    loses_layout = change.changes_driver and nvidia.mig_returns and not situation.options.section.applies(MIG_LAYOUT)
    if change.needs.reboots - {NVIDIA_DRIVER} or loses_layout:
        return join_reasons(Reason("The change needs a reboot."), refusal)
    if change.changes_driver and nvidia.driver.loaded and nvidia.tuning_files:
        cause = f"The new driver needs a reboot, because {nvidia.tuning_files[0]} tunes the GPUs at boot."
        return join_reasons(Reason(cause), refusal)
    users = situation.driver_users()
    if not users:
        return None
    cause = f"The new driver needs a reboot: {describe(users)}"
    return join_reasons(Reason(cause), refusal, advise_pause(users, situation))


def describe_mismatch(facts: Facts) -> Reason | None:
    """Return why the driver needs a reboot before other work, if it does."""
    driver = facts.nvidia.driver
    if not driver.has_mismatch or facts.stored.rollout.has_partial_disruptive_change:
        return None
    return Reason(
        f"GPU programs fail, because driver {driver.loaded} is loaded and {driver.library} is installed.",
        f"Run the reboot playbook on this host with the extra variable {IF_NEEDED} first.",
        Remedy(first_run=NextRun(REBOOT, [IF_NEEDED])),
    )
