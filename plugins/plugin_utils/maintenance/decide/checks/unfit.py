# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The check of a host for which a run has no work, although its GPUs cannot work."""

from __future__ import annotations

from .....module_utils.formats.playbook_commands import IF_NEEDED
from .....module_utils.health.verdicts import REPLACE
from .....module_utils.system.maintenance.state import PATCH, REBOOT, RESET, NextRun
from ....sentences import sentences
from ...model.blocker import Reason, Remedy
from ..availability import is_parked
from ..canary_state import record_with_fault
from ..situation import Situation
from ..work.reboot import DRIVER_CAUSE, HEALTH_CAUSE, reboot_causes
from ..work.reset import pci_address


def run_leaves_gpu_unfit(situation: Situation) -> Reason | None:
    """The host cannot compute, or has a GPU that this playbook is meant to repair, and that needs something else."""
    facts = situation.facts
    options = situation.options
    if situation.work.is_due or facts.maintenance.begun_by:
        return None
    if is_parked(facts, options.drain, situation.work.kinds):  # an administrator knows
        return None
    causes = [text for cause, text in reboot_causes(facts).items() if cause in (DRIVER_CAUSE, HEALTH_CAUSE)]
    if causes and options.playbook != PATCH:
        fix = f"Run the reboot playbook on this host with the extra variable {IF_NEEDED}."
        return Reason(sentences(*causes), fix, Remedy(first_run=NextRun(REBOOT, [IF_NEEDED])))
    if facts.nvidia.driver_fault and not options.boot.without_driver:
        return Reason(facts.nvidia.driver_fault)
    if options.playbook == PATCH and record_with_fault(facts).canary.sickness:  # it fails as the patch's canary
        return None
    findings = facts.nvidia.findings or ()
    worn = [finding for finding in findings if finding.verdict == REPLACE]
    repairs = options.playbook == RESET or (options.playbook == REBOOT and options.patch.if_needed)
    lasting = worn if options.pool.unattended else findings  # another timer may repair the others
    gpus = {pci_address(gpu.pci) for gpu in facts.nvidia.gpus or ()}
    has_none_left = bool(gpus) and gpus <= {pci_address(finding.pci) for finding in lasting}
    if has_none_left or (worn and repairs):
        fix = "If you trust a GPU, run health with its address in bcd_health_clear."
        return Reason(sentences(*(finding.message for finding in findings)), fix)
    return None
