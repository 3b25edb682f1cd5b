# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Merge one writer's assignments into those that the host has accepted from all. policy.py has the rules.

The input is split into named entries: an allocation, a passed-through GPU, a virtual machine, or one of the other
options. An entry belongs to the writer that listed it last, and one from an earlier release to nobody. A hold keeps its
writer until it is gone, so a hold that has neither an entry nor a writer was never meant to be released.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from typing import Any, NamedTuple

from ...engine.asked import Asked, KeptHolds, to_kept
from ...engine.settings import wire_settings
from ...engine.state_files import StateFiles
from ...engine.writer_kinds import INVENTORY, SPEC, Writer
from ...errors import Refused
from ...formats.redaction import is_assignment_line
from ...formats.text import join_first
from ...holds.assignment import ALLOCATION, FIELDS, KUBERNETES, SPEC_FIELDS, Assignment, check, passthrough_name
from ...holds.edits import changed_keys
from ...holds.state import Held
from ..accepted_input import with_holds
from ..options import HoldsOptions
from ..policy import Policy, includes

LISTS: dict[str, Callable[[Mapping[str, Any]], str]] = {
    "assignments": lambda entry: entry["allocation_id"],
    "rejected": lambda entry: entry["allocation_id"],
    "passthrough": lambda entry: passthrough_name(entry["gpu"]),
    "instances": lambda entry: f"instance {entry['id']}",
}
OTHER_OPTIONS = ("max_cdi_version", "slot_count", "signing_key", "node_id")


class Entry(NamedTuple):
    """An item of a list, or the value of another option."""

    option: str
    value: Any

    @property
    def is_hold(self) -> bool:
        return self.option in ("assignments", "rejected")


Entries = dict[str, Entry]


class Merged(NamedTuple):
    """The options of all writers, and the writer of each entry and of each hold that is leaving.

    `others` are the entries and holds for which the run does not answer. `earlier` and `earlier_writers` are those
    before the run.
    """

    options: HoldsOptions
    writers: Mapping[str, Writer] = {}
    others: frozenset[str] = frozenset()
    earlier: Mapping[str, Entry] = {}
    earlier_writers: Mapping[str, Writer] = {}
    warning: str = ""
    listed: frozenset[str] = frozenset()  # the entries that the run's own input adds or keeps

    def written_by(self, *kinds: str) -> frozenset[str]:
        """Return the names that writers of these kinds have."""
        return frozenset(name for name, writer in self.writers.items() if includes(kinds, [writer]))


def merge_holds(options: HoldsOptions, policy: Policy, held: Mapping[str, Held], records: StateFiles) -> Merged:
    """Return the input with what other writers keep. Its aliases must be resolved. Raises Refused."""
    asked = records.asked()
    if policy.is_replay and not policy.is_signed:
        return Merged(options, asked.hold_writers)
    given = _checked_entries(options, policy)
    if policy.is_spec:  # its other options come from the role's variables
        writers = {name: SPEC if entry.is_hold else INVENTORY for name, entry in given.items()}
        return Merged(options, {**writers, **dict.fromkeys(held, SPEC)}, listed=frozenset(given))

    earlier = _read_entries(asked, held)
    protected = {name for name in earlier if asked.hold_writers.get(name) == SPEC and not policy.takes_over}
    _refuse_changes(options, given, {name: earlier[name] for name in protected})
    if options.state == "absent":
        removed = {name for name, entry in given.items() if entry.option in LISTS} - protected
        given = {name: entry for name, entry in given.items() if entry.option not in LISTS}
    else:
        removed = _replaced_names(policy, earlier, asked.hold_writers, held) - protected
    own = {name: entry for name, entry in given.items() if name not in protected}
    entries = _in_order(own, {name: earlier[name] for name in earlier if name not in removed}, protected, policy)
    writers = {**asked.hold_writers, **dict.fromkeys((*own, *removed), policy.writer)}
    return Merged(
        _with_generation(_with_entries(options, entries), asked.devices, protected, entries.keys() - own.keys()),
        _of_present(writers, entries, held),
        frozenset({*entries, *held} - {*given, *removed}),
        earlier,
        asked.hold_writers,
        _kept_warning(policy, protected - given.keys(), set(held) - writers.keys()),
        frozenset(own),
    )


def _in_order(own: Entries, others: Entries, protected: Collection[str], policy: Policy) -> Entries:
    """An inventory's order decides between its own holds. A task's holds queue behind those that are there."""
    entries = {**others, **own} if policy.is_task else {**own, **others, **own}
    return {name: entries[name] for name in sorted(entries, key=lambda name: name not in protected)}


def _with_generation(
    merged: HoldsOptions, accepted: KeptHolds, protected: Collection[str], inherited: Collection[str]
) -> HoldsOptions:
    if protected:
        return merged._replace(generation=accepted.generation, complete=accepted.complete)
    if merged.generation is None and inherited:
        return merged._replace(generation=accepted.generation)
    return merged


def _of_present(writers: Mapping[str, Writer], entries: Entries, held: Collection[str]) -> dict[str, Writer]:
    return {name: writer for name, writer in writers.items() if name in entries or name in held}


def _checked_entries(options: HoldsOptions, policy: Policy) -> Entries:
    """Check the input by itself, so that an error has its own positions. Raises Refused."""
    checked = options
    if options.state == "absent":
        if policy.is_spec:
            raise Refused("A NodeSpec takes no state: absent. It releases every hold that it lacks.")
        for entry in options.assignments or ():
            if not ALLOCATION.fullmatch(str(entry.get("allocation_id") or "")):
                name = entry.get("allocation_id")
                raise Refused(f"Invalid allocation_id {name!r}: use up to 80 letters, digits or underscores.")
        checked = options._replace(assignments=[])
    section = check(wire_settings(FIELDS, checked._asdict()), SPEC_FIELDS if policy.is_spec else FIELDS)
    if not policy.is_spec:
        for assignment in section.assignments:
            _refuse_unusable(assignment, policy)
    return _to_entries(options)


def _refuse_unusable(assignment: Assignment, policy: Policy) -> None:
    """Refuse only new input, because an accepted assignment must not keep the other writers' from being applied."""
    name = assignment.allocation
    if assignment.expires and not policy.is_task:
        raise Refused(
            f"{name} has expires, which only a task's hold takes: every converge would bind this one again. Remove "
            "expires, or bind the hold with the module cdi_holds."
        )
    if assignment.expires and assignment.binding == KUBERNETES:
        raise Refused(f"{name} has expires, but a Kubernetes hold has no workload of its own to wait for. Remove it.")
    for at, line in enumerate(assignment.env):
        if not is_assignment_line(line):
            raise Refused(f"env[{at}] of {name} must have the form KEY=VALUE, without a colon or a space in KEY.")


def _read_entries(asked: Asked, held: Mapping[str, Held]) -> Entries:
    """Return the accepted entries, with one for each hold that the record lacks."""
    entries = _without_expired(_to_entries(asked.devices), held)
    for name, hold in held.items():
        if name not in entries and name not in asked.hold_writers and not hold.error:
            entries[name] = Entry("assignments", _to_assignment(hold))
    return entries


def _without_expired(entries: Entries, held: Collection[str]) -> Entries:
    """Return the entries without each assignment with `expires` whose hold is gone."""
    return {
        name: entry
        for name, entry in entries.items()
        if name in held or not (entry.option == "assignments" and entry.value.get("expires"))
    }


def _replaced_names(policy: Policy, earlier: Entries, writers: Mapping[str, Writer], held: Collection[str]) -> set[str]:
    """Return the entries and holds that go, unless the input lists them or a NodeSpec has brought them."""
    if policy.is_exclusive:
        return {*earlier, *held}
    names = {
        name for name, writer in writers.items() if policy.replaces(writer) and (writer != SPEC or name in earlier)
    }
    if policy.writer != INVENTORY:
        return names
    never_bound = {name for name, entry in earlier.items() if entry.is_hold}.difference(held, writers)
    return names | never_bound


def _refuse_changes(options: HoldsOptions, given: Entries, of_spec: Entries) -> None:
    names = [name for name in given if name in of_spec]
    if options.state == "present":
        names = [name for name in names if _differs(given[name], of_spec[name])]
    if names:
        raise Refused(
            f"A NodeSpec has brought {join_first(names, 5)}, so no other input may edit or release that. Send a newer "
            "spec. If the host has left its control plane, set take_over for one run."
        )


def _differs(given: Entry, accepted: Entry) -> bool:
    if "rejected" in (given.option, accepted.option):
        return True
    return bool(changed_keys(_parse(accepted), _parse(given)))


def _parse(entry: Entry) -> Assignment:
    return check(wire_settings(FIELDS, {"assignments": [entry.value]})).assignments[0]


def _kept_warning(policy: Policy, of_spec: Collection[str], unowned: Collection[str]) -> str:
    if policy.is_exclusive and of_spec:
        return (
            f"Keeping the holds of a NodeSpec: {join_first(sorted(of_spec), 5)}. To release them, send a newer spec. "
            "If the host has left its control plane, set take_over for one run."
        )
    if policy.writer == INVENTORY and unowned:
        names = join_first(sorted(unowned), 5)
        return (
            f"Keeping the holds that an earlier release bound, and no input has listed since: {names}"
            ". Run the play that lists them, or release them with cdi_holds and state: absent."
        )
    return ""


def _to_entries(options: HoldsOptions | KeptHolds) -> dict[str, Entry]:
    values = options._asdict()
    entries = {name(item): Entry(option, item) for option, name in LISTS.items() for item in values[option] or ()}
    others = {f"option {option}": Entry(option, values[option]) for option in OTHER_OPTIONS}
    return {**entries, **{name: entry for name, entry in others.items() if entry.value is not None}}


def _with_entries(options: HoldsOptions, entries: Mapping[str, Entry]) -> HoldsOptions:
    values: dict[str, Any] = {**dict.fromkeys((*LISTS, *OTHER_OPTIONS)), "assignments": []}
    for option, value in entries.values():
        if option not in LISTS:
            values[option] = value
        elif values[option] is None:
            values[option] = [value]
        else:
            values[option].append(value)
    return options._replace(**values)


def _to_assignment(held: Held) -> dict[str, Any]:
    return {
        "allocation_id": held.allocation,
        "reservation_id": held.reservation,
        "binding": held.binding,
        "devices": [device._asdict() for device in held.devices],
        "limits": None if held.limits is None else held.limits._asdict(),
        "env": list(held.env),
        **({"expires": held.expiry.seconds} if held.expiry else {}),
    }


def kept_selections(merged: Merged, earlier: Mapping[str, Mapping[str, str]]) -> dict[str, dict[str, str]]:
    """Return the selections of other writers' entries, which have GPUs in place of their selectors."""
    entries = [merged.earlier[name] for name in merged.others if name in merged.earlier]
    owners = {f"hold {entry.value['allocation_id']}" for entry in entries if entry.is_hold}
    owners |= {f"guest {entry.value['instance']}" for entry in entries if entry.option == "passthrough"}
    return {key: dict(gpus) for key, gpus in earlier.items() if key.rpartition(" ")[0] in owners}


def changed_names(merged: Merged) -> set[str]:
    """Return the entries that the run adds or edits."""
    return {name for name, entry in _to_entries(merged.options).items() if merged.earlier.get(name) != entry}


def with_merged(
    asked: Asked, merged: Merged, undone: Collection[str] = (), held: Collection[str] | None = None
) -> Asked:
    """Return the record with the run's input, in which the `undone` names have their earlier entries.

    With `held`, the writers of released holds are forgotten.
    """
    entries = _to_entries(merged.options)
    writers = dict(merged.writers)
    for name in undone:
        if name not in merged.earlier:  # if its bind has begun, the next pass releases it
            entries.pop(name, None)
            continue
        entries[name] = merged.earlier[name]
        writers.pop(name, None)
        if name in merged.earlier_writers:
            writers[name] = merged.earlier_writers[name]
    entries = entries if held is None else _without_expired(entries, held)
    options = merged.options if entries == _to_entries(merged.options) else _with_entries(merged.options, entries)
    present = writers if held is None else _of_present(writers, entries, held)
    return with_holds(asked, to_kept(KeptHolds, options._asdict()), present)
