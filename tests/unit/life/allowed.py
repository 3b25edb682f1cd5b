# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Every exception to the properties, each with its reason. A fault of the product does not belong here."""

from __future__ import annotations

import json
import re

from .inventory import DRIVER
from .observe import BAD_DRIVER, STATE

UNVERIFIED = re.compile("has not verified this host|has not been verified")
OF_PACKAGES = ("the driver's branch is not pinned", "DCGM's library for the NVSwitches does not match the driver")
EXACT_PIN = r"nvidia-driver-pin|package-locks.json units.nvidia-driver.installed"


def works(change, fault):
    output = change.output
    if fault == BAD_DRIVER and (output.playbook in ("converge", "agent", "boot") or fault in change.before.faults):
        return "Only maintenance runs CUDA, and for it a failure that was there before is a warning."
    if output.playbook == "converge" and "has not restored these GPU clients" in output.text:
        return "A killed run's pause lasts until the next boot. The run names the command that ends it sooner."
    if output.playbook == "converge" and fault in change.before.faults and UNVERIFIED.search(output.text):
        return "The units have converged. The run warns of the interrupted work that has caused the fault."
    names_driver = re.search("Not converged: .*nvidia-driver", output.text)
    if fault in OF_PACKAGES and fault in change.before.faults and names_driver:
        return "A killed converge has moved only some packages. The GPUs work, and the run names the driver's unit."
    if not change.host.has_scheduler and (output.is_killed or change.name in output.failed):
        return "Nothing can take a host without a scheduler out of service. The run has failed."
    if not change.host.has_scheduler and re.search(rf"{change.name}: .*needs the rest of its rollout", output.summary):
        return "Nothing can take a host without a scheduler out of service. The run names its unfinished rollout."
    return ""


def waits(change, _finding):
    is_drained = re.search(rf"{change.name}: (Draining|Rolling back|Rebooting)", change.output.text)
    is_sick = re.search(rf"{change.name}: The host is out of service, and needs a (reboot|GPU)", change.output.summary)
    if (is_sick or change.name in change.output.failed) and not (is_drained or change.host.interrupted):
        return "A host that is sick, or fails after a change in service, takes no new work. Its workloads stay."
    return ""


def keeps(change, unit):
    if unit == DRIVER and change.output.reasons.get(change.name) == "AwaitsReboot":
        return "The drained host has its new driver, and the run asks for its reboot."
    if change.output.is_killed:
        return "A killed run names nothing. The recovery has to restore the unit."
    if change.name in change.output.failed:
        return "The run names the whole host as failed or rolled back."
    return ""


def stays(change, finding):
    unit = finding.removesuffix(" is gone")
    is_rollback = f"{change.name}: Rolling back after" in change.output.text
    if is_rollback and unit in {*change.wanted, *change.omitted} and _came_later(change, unit):
        return "A rollback returns to the inventory's section from before the rollout, which lacks the unit."
    return ""


def preview(change, unit):
    if f"{change.name} (roll back)" in change.preview.text:
        return "The preview names the rollback, which covers every unit."
    if f"{change.name}: Rolling back after" in change.output.text and (change.is_signed or _came_later(change, unit)):
        return "A rollback applies the section from before the rollout, or the spec that was signed for it."
    if unit in ("gpu-settings", "mig-layout") and unit not in change.before.applied:
        return "A boot or a new driver resets what a removed unit has left on the GPUs."
    if "Restore if undone" in change.preview.text and _is_restored(change, unit):
        return "The unit only gets back what an interrupted run had cost it, or the power limit that it had recorded."
    if change.output.playbook != "converge" and _has_unrecorded_mode(change.before, unit):
        return "Any boot or reset applies an ECC or MIG mode that a killed run has set. A layout then has to follow."
    if unit == DRIVER and change.before.units[DRIVER][1] == change.after.units[DRIVER][1]:
        return "Any boot loads the driver that is already installed."
    has_versions = re.search(rf"(?m)^Update \(.*{change.name}.*driver", change.preview.text)
    if unit == DRIVER and (has_versions or "bcd_reboot_patch_tasks" in change.output.variables):
        return "A patch's preview names the driver by its versions. None knows what the site's own tasks install."
    return ""


def _came_later(change, unit):
    """Return whether a run has added the unit since the rollout began."""
    earlier = json.loads(change.host.text(f"{STATE}/rollout.json"))["accepted"]["units"]
    return unit not in earlier and unit in change.before.applied


def _has_unrecorded_mode(before, unit):
    if unit == "mig-layout":
        return before.has_pending_mig_mode or "empty" in before.units[unit]
    return unit == "gpu-settings" and before.has_unrecorded_ecc


def _is_restored(change, unit):
    recorded = json.loads(change.before.applied)["units"].get(unit)
    has_recorded_limit = unit == "gpu-settings" and recorded and change.after.meets(unit, recorded)
    return has_recorded_limit or change.after.units[unit] == change.intact[unit]


def way_out(output, name):
    if re.search(rf"{name}: .*Set Gres=", output.summary):
        return "A new Gres takes the site's edit of slurm.conf between two runs, so the first is not counted."
    return ""


# Patterns for the lines of `observe.remains`
RESIDUE = {
    rf"{STATE}/package-locks.json units.[-a-z]+.(nvidia-fabricmanager|\d+.x-1)$": (
        "Either unit may own Fabric Manager's lock. The lock itself is compared."
    ),
    rf"/etc/kubernetes/|{STATE}/helper-intent.json|/etc/bcd/config.toml command_root": "Each site has its own keys.",
    r"/etc/slurm/slurm.conf TaskProlog=": "The site has added it for an earlier MIG layout.",
    r"package (linux-|nvidia-firmware-)": "Kernels and Ubuntu's firmware stay until apt's autoremove.",
    rf"{STATE}/(agent.json|health.json|tried.json|events[/-]|package-index)": "They record what has happened.",
    rf"{STATE}/patch.json (finished|(system_)?patched_at|phase.idle)": "That patch is over.",
    rf"{STATE}/patch.json (installed_at|updated_at|reboots)\.": "They tell a patch from a plain reboot.",
    rf"{STATE}/patch.json (before|after|known|failed|sickness|is_ignored)\.": "Later runs judge a canary by these.",
    rf"{STATE}/asked.json writers\S+\.gpus$": "Readers ignore a claim on an empty list that has since got entries.",
    rf"{STATE}/patch.json unfinished\.": "The status names a request whose drain the last patch has ended.",
    rf"{STATE}/patch.json left_out\.": "The status names what the last patch has left out, until the next one.",
    rf"{STATE}/pool-notes.json hosts\.\S+\.claimed_at\.": "A claim on the budget expires, and needs a sick host.",
    rf"{STATE}/pool-notes.json hosts\.\S+\.noted_at\.": "An empty note outdates a sick host's claim on the budget.",
    rf"{STATE}/pool-notes.json hosts\.\S+\.(pair|node|is_sick)\.": "They stand in for a canary that is down.",
    rf"{STATE}/(last-update|patch-watch).json ": "The status shows what the last patch has installed, and its cutoff.",
    rf"{STATE}/pool-notes.json hosts\.\S+\.(role|unpatched_since|gave_way_at|is_ignored)\.": "Later runs need these.",
    rf"{STATE}/pool-notes.json hosts\.\S+\.idle_since\.": "The next timer clears it on a host that is in service.",
    rf"{STATE}/rollout.json (returned|phase.(idle|done))": "That rollout is over.",
    rf"{STATE}/rollout.json (accepted|driver|clients|pinning|is_retry)": "The next rollout replaces this record.",
    rf"{STATE}/rollout.json (packager|substitute|toolkit)": "So it does these.",
    r"\S+.json (\S*(generation|boot_id|node_id)|since|version)\.|\S+.stamp ": "These are counters, IDs and digests.",
}


def residue(life, line):
    if line.startswith("package nvidia-dkms-") and life.has_rolled_back_to_dkms:
        return "One of the two drivers has no prebuilt module for the kernel. The run warns that the host keeps DKMS."
    if life.inventory.units.get(DRIVER, {}).get("version") and re.search(EXACT_PIN, line):
        return "A host that already has the version installs nothing, and keeps its branch's pin. The locks are equal."
    return next((reason for pattern, reason in RESIDUE.items() if re.match(pattern, line)), "")
