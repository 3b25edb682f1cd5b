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
from .....module_utils.system.maintenance.state import REBOOT, NextRun
from .....module_utils.system.maintenance.updates import advise_without_kernel
from .....module_utils.system.packages.model import version_key
from .....module_utils.tenants.model import describe
from ....roles.maintenance_settings import BootOptions
from ....sentences import sentences
from ...model.blocker import Reason, Remedy, join_reasons
from ...model.facts import Facts
from ...model.work import WorkKind
from ..remedies import advise_pause
from ..situation import Situation
from ..way_back import refuse_abandoned_kernel, versions_to_boot
from ..work.plans import may_repair_boot


def next_boot_is_broken(situation: Situation) -> str:
    """The default boot entry would not work, or has the kernel that the host went back from."""
    boot = situation.facts.boot.next
    refusal = refuse_abandoned_kernel(situation.facts, situation.options, boot.release)
    if refusal:
        return refusal
    problem = describe_boot("The next boot is broken", boot.problems, situation.options.boot)
    return sentences(problem, _advise_without_new_kernel(situation)) if problem else ""


def _advise_without_new_kernel(situation: Situation) -> str:
    """Return the way on for an update whose kernel lacks a module, or ""."""
    boot = situation.facts.boot
    release = boot.next.release or boot.kernel
    lacks_module = "ModuleMissing" in boot.next.problems or OTHER_MODULE_MISSING in boot.next.problems
    is_new = version_key(release) > version_key(boot.kernel)
    if lacks_module and is_new and situation.work.reboot.request.has_update:
        return advise_without_kernel(release, boot.old_kernel_commands, has_debs=boot.has_debs)
    return ""


def patch_would_boot_abandoned_kernel(situation: Situation) -> str:
    """The updates have no newer kernel than the one that the host went back from, which would boot."""
    updates = situation.work.reboot.reading.updates
    kernel = versions_to_boot(situation.facts, updates["versions"])["kernel"] if updates else None
    return refuse_abandoned_kernel(situation.facts, situation.options, kernel)


def next_boot_would_stay_broken(situation: Situation) -> str:
    """The default boot entry would not work, and the work before the reboot cannot repair it."""
    if WorkKind.PATCH in situation.work.kinds or may_repair_boot(
        situation.facts.boot.next.problems, situation.work.change.units
    ):
        return ""
    return next_boot_is_broken(situation)


def next_boot_is_unreadable(situation: Situation) -> str:
    """The default boot entry cannot be read."""
    error = situation.facts.error("next_kernel")
    if not error or situation.options.boot.without_driver or situation.options.boot.ignore_next_boot:
        return ""
    return f"Cannot check the next kernel: {error} Fix that, or reboot anyway with -e bcd_reboot_without_driver=true."


def next_boot_is_unreadable_without_patch(situation: Situation) -> str:
    """The default boot entry cannot be read, and no patch comes first."""
    return "" if WorkKind.PATCH in situation.work.kinds else next_boot_is_unreadable(situation)


def menu_lacks_newest_kernel(situation: Situation) -> str:
    """A patch has left its kernel out of the menu, so the old one would boot."""
    if not situation.work.reboot.request.is_given:  # the operator gives the patch up
        return ""
    return describe_boot(
        "The newest kernel did not reach the boot menu", situation.facts.boot.next.menu_problems, situation.options.boot
    )


def describe_boot(summary: str, problems: Mapping[str, str], overrides: BootOptions) -> str:
    """Return why these problems forbid a reboot, or "" if they do not."""
    comes_up = all(reason in DRIVER_PROBLEMS for reason in problems)
    if not problems or overrides.ignore_next_boot or (comes_up and overrides.without_driver):
        return ""
    override = "bcd_reboot_without_driver" if comes_up else "bcd_reboot_ignore_next_boot"
    return sentences(
        f"{summary}, so the host is not rebooted.", *problems.values(), f"To reboot anyway, add -e {override}=true."
    )


def mig_would_not_return(situation: Situation) -> str:
    """Nothing would recreate the MIG devices."""
    options = situation.options
    if (
        situation.facts.nvidia.mig_returns is not False
        or options.section.applies(MIG_LAYOUT)
        or DEVICES in options.verification.ignore_lost
    ):
        return ""
    accepted = ",".join((*options.verification.ignore_lost, DEVICES))
    return (
        f"The host would lose its MIG devices, because no known service recreates them. Apply {MIG_LAYOUT} with the "
        "present layout, which the adopt playbook shows, or go ahead with "
        f"-e {options.variable('ignore_lost')}={accepted}."
    )


def host_is_controller(situation: Situation) -> str:
    """The host is the controller."""
    if not situation.options.is_local:
        return ""
    return "Ansible cannot reboot its own machine. Run the playbook from another one, or reboot the host yourself."


def controller_is_unattended(situation: Situation) -> str:
    """The host is the controller, and nobody is there to reboot it."""
    return host_is_controller(situation) if situation.options.pool.unattended else ""


def controller_cannot_patch_itself(situation: Situation) -> str:
    """Only the playbook patch leaves the reboot to the operator. Its drain or update could end its own container."""
    options = situation.options
    if options.cutoff and WorkKind.PATCH in situation.work.kinds and options.run_location == "host":
        return ""
    return host_is_controller(situation)


def controller_awaits_reboot(situation: Situation) -> str:
    """The controller has its updates, and would boot."""
    if situation.options.is_local and situation.facts.awaits_manual_reboot and not next_boot_is_broken(situation):
        return REBOOT_BY_HAND
    return ""


def change_would_reboot_controller(situation: Situation) -> str | Reason:
    """The host is the controller, and its change needs a reboot."""
    if not situation.options.is_local:
        return ""
    refusal = "Ansible cannot reboot its own machine, so run the rollout from another one."
    change = situation.work.change
    nvidia = situation.facts.nvidia
    loses_layout = change.changes_driver and nvidia.mig_returns and not situation.options.section.applies(MIG_LAYOUT)
    if change.needs.reboots - {NVIDIA_DRIVER} or loses_layout:
        return f"The change needs a reboot. {refusal}"
    if change.changes_driver and nvidia.driver.loaded and nvidia.tuning_files:
        return f"The new driver needs a reboot, because {nvidia.tuning_files[0]} tunes the GPUs at boot. {refusal}"
    users = situation.driver_users()
    if not users:
        return ""
    return join_reasons(f"The new driver needs a reboot: {describe(users)}", refusal, advise_pause(users, situation))


def describe_mismatch(facts: Facts) -> str | Reason:
    """Return why the driver needs a reboot before other work, or "" if it does not."""
    driver = facts.nvidia.driver
    if not driver.has_mismatch or facts.stored.rollout.has_partial_disruptive_change:
        return ""
    message = (
        f"GPU programs fail, because driver {driver.loaded} is loaded and {driver.library} is installed. Run the "
        f"reboot playbook with -e {IF_NEEDED} first."
    )
    return Reason(message, Remedy(first_run=NextRun(REBOOT, [IF_NEEDED])))
