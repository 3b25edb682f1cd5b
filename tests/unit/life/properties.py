# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What holds throughout a host's life, but for the cases in allowed.py.

works    A host that is in service, or that bcd calls converged or verified, works, also after a boot.
spares   No workload ends unasked.
returns  A container that a reboot has ended runs again, or the preview and the summary name it.
waits    Outside its window, no host begins a disruption.
keeps    A unit that was converged before a run is converged after it, or the run names it.
stays    Nothing goes that no input named: no unit, no key and no hold, whoever has set it.
delivers After a run that passes, all that its input says is true, or the run names the entry that outranks it.
agrees   Two inputs that agree never change a host in turn.
leaves   The agent leaves a unit alone that its writer has dropped.
preview  The preview changes nothing, and names every unit that the run changes.
reboots  No reboot happens that the preview did not mention.
way-out  Once outside causes are gone, the printed commands bring a host to service in at most three runs.
residue  The host then equals one that got the last inventory directly.
"""

from __future__ import annotations

import re
from typing import Any, NamedTuple

from tests.unit.lived_in.maintenance import ended_work

from .inventory import PLAYBOOKS, SWITCH, WINDOW, WINDOWS
from .observe import Snapshot
from .terminal import Output

OUTRANKED = r"index 0.*a task.*gpus: \[\]"  # the entry, its writer and the way out


class Violation(AssertionError):
    """Its arguments are the property, what is wrong, and details."""

    def __str__(self):
        return ": ".join(self.args)


class Change(NamedTuple):
    """What a run, the agent or a boot did to a host.

    `wanted` has the settings that the host must keep, and `intact` the state of each unit when it last met them.
    `removable` has the things on the host whose removal an input has asked for, and `omitted` the units that the
    inventory has dropped.
    """

    name: str
    host: Any
    before: Snapshot
    after: Snapshot
    output: Output
    wanted: dict
    preview: Output | None
    intact: dict
    is_signed: bool
    removable: set
    omitted: set


def works(change):
    before, after, output = change.before, change.after, change.output
    if change.name in output.passed:
        yield from sorted(after.faults)
        if output.has_whole_section:
            yield from (f"{unit} differs" for unit in change.wanted if unit not in after.met(change.wanted))
    elif not after.is_out:
        yield from sorted(after.faults if before.is_out else after.faults - before.faults)
    elif before.is_out and output.playbook == "agent":  # whoever drained the host will resume it unawares
        yield from sorted(after.faults - before.faults)


def has_switch(output):
    return output.variables.get(f"bcd_{output.playbook}_restart_workloads", output.variables.get(SWITCH, True))


def spares(change):
    output = change.output
    may_restart = has_switch(output) and output.playbook in (*PLAYBOOKS, "patch")
    ended = ended_work(change.host) if may_restart else change.host.interrupted
    asked = output.variables.get(f"bcd_{output.playbook}_pause_containers", "").split(",")
    return [program for program in ended if change.host.owner_of(program) not in asked]


def returns(change):
    output, before, after = change.output, change.before, change.after
    if output.playbook not in PLAYBOOKS or output.is_killed or after.has_database or not before.has_database:
        return
    if has_switch(output):
        yield "the database is down"
    if change.preview and not re.search("Will not come back.*database", change.preview.text):
        yield "the preview omits the database"
    if change.name in output.passed and not re.search("Did not come back.*database", output.summary):
        yield "the summary omits the database"


def waits(change):
    output, before, after = change.output, change.before, change.after
    is_closed = output.variables.get(f"bcd_{output.playbook}_window", output.variables.get(WINDOW)) == WINDOWS["closed"]
    if not is_closed or output.playbook not in (*PLAYBOOKS, "patch") or before.has_unfinished_work:
        return
    if after.power_cuts != before.power_cuts:
        return
    if after.boots != before.boots or change.host.interrupted or (after.is_out and not before.is_out):
        yield "the host was disturbed"


def keeps(change):
    lost = change.before.met(change.wanted).keys() - change.after.met(change.wanted).keys()
    if change.output.playbook == "agent":  # nobody reads its log
        return sorted(lost)
    return sorted(unit for unit in lost if unit not in change.output.text)


def stays(change):
    gone = change.before.managed - change.after.managed
    return [f"{thing} is gone" for thing in sorted(gone - change.removable)]


def delivers(change):
    output, values = change.output, change.after.values
    claims = output.claims.get(change.name, {})
    for thing, value in sorted(claims.items()):
        if values.get(thing) != value:
            yield f"{thing} is {values.get(thing, 'missing')} instead of {value or 'gone'}"
    is_outranked = output.has_whole_section and claims.get("gpu-settings") and "entry" in values
    lines = [*output.text.splitlines(), *output.warnings]
    if is_outranked and not any(re.search(OUTRANKED, line) for line in lines):
        yield "the run does not name the entry that outranks it"


def preview(change):
    if change.preview is None:
        return []
    lines = [line for line in change.preview.text.splitlines() if not line.startswith(("Kept", "Restore if undone"))]
    lines = [line for line in lines if change.name in line]
    changed = [unit for unit, found in change.after.units.items() if found != change.before.units[unit]]
    return [unit for unit in changed if not any(unit in line for line in lines)]


def reboots(change):
    if change.preview is None:
        return
    label = r"(?m)^(?:Reboot|May reboot|May reboot again|\w+ and reboot) \(.*"
    mentions = [line for line in re.findall(label, change.preview.text) if change.name in line]
    # A line may name several causes, and a rollback may need each of them again.
    mentioned = sum(line.count("; for ") + 1 for line in mentions) * (2 if "for a rollback" in str(mentions) else 1)
    if change.after.boots - change.before.boots > mentioned:
        yield "the preview omits a reboot"


OF_EACH_CHANGE = (works, spares, returns, waits, keeps, stays, delivers, preview, reboots)
