# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Turn a run's options into one record: who writes, whom it replaces, what it removes, and which waits fail it.

No other file reads the options that decide this. A setting or a hold has one writer, whoever listed it last:

- "spec" is a NodeSpec, signed or not. It removes whatever it lacks, and no other writer removes what it brought.
- "fleet" is a FleetConfig. It removes its own settings and units that it lacks.
- "inventory" is the inventory's variable. It removes its own settings and holds that it lacks.
- "named NAME" is either of the last two, or a play's input, with bcd_writer. It replaces only itself.
- "task" is a module, or what a play passes to a role. It removes only what it names.
- "shared" is a task with `exclusive: false`, whose settings even `keep_units: false` and an unsigned spec spare.
"""

from __future__ import annotations

import re
from collections.abc import Collection
from typing import Any, NamedTuple

from ..engine.writer_kinds import FLEET, INVENTORY, KINDS, NAMED, SHARED, SPEC, TASK, TASKS, Writer, kind_of
from ..errors import Refused
from ..formats.text import shorten
from .options import HoldsOptions, SectionOptions, SingleUnitRequest

NAME = re.compile(r"[A-Za-z0-9_.-]{1,64}")
NOBODY: frozenset[str] = frozenset()
EVERYONE = frozenset(KINDS)
UNNAMED_INVENTORY = frozenset((FLEET, INVENTORY))  # one site's variable, with or without a FleetConfig


class Policy(NamedTuple):
    """What a run may do to the input of earlier runs. The sets hold writers, or whole kinds of them."""

    writer: Writer = TASK
    replaced: frozenset[str] = NOBODY  # their holds, and their settings in a listed unit, go unless the run lists them
    removed: frozenset[str] = NOBODY  # so do their settings in the units that the run lacks
    trusted: frozenset[str] = NOBODY  # their units go unnamed even if that disturbs workloads
    known: frozenset[str] = NOBODY  # the units that the run removes if it lacks them, whatever the record says
    finishes_removals: bool = False  # those that an earlier run has begun
    keeps_units: bool = False  # the units that the run lacks stay as they are, and enforced
    of_overrides: Writer = TASK  # the writer of `overridden_units`
    judges_waits: bool = False  # success.py decides which waits fail the run
    is_module: bool = False  # a unit's own module or cdi_holds, which speaks only for what it names
    is_fleet: bool = False  # a FleetConfig, with or without a name
    is_replay: bool = False  # the host has accepted the input before
    is_signed: bool = False
    is_complete: bool = False  # the input is one section of the node's whole desired state
    is_bare: bool = False  # see node_spec/bare_spec.py
    lacks_spec: bool = False  # the site sends complete specs, but this run has none
    defers_to_spec: bool = False  # the run has no units of its own, so a control plane's accepted ones apply
    needs_control_plane: bool = False  # the run asks for nothing but those. Other hosts decline it.

    @property
    def is_spec(self) -> bool:
        """Whether the input is a NodeSpec, signed or not."""
        return self.writer == SPEC

    @property
    def is_task(self) -> bool:
        """Whether no later input of this writer would take a setting out again, so that a failure has to."""
        return self.writer in TASKS

    @property
    def is_named(self) -> bool:
        """Whether the input has bcd_writer."""
        return kind_of(self.writer) == NAMED

    @property
    def takes_over(self) -> bool:
        """Whether the host leaves its control plane."""
        return SPEC in self.replaced and not self.is_spec

    @property
    def is_exclusive(self) -> bool:
        """Whether the run replaces every writer but a NodeSpec, and also what has no writer."""
        return self.replaced >= EVERYONE - {SPEC}

    @property
    def has_spec_defaults(self) -> bool:
        """Whether the settings have the specification's defaults, as those of a NodeSpec and a FleetConfig do."""
        return self.is_spec or self.is_fleet

    def replaces(self, writer: Writer) -> bool:
        """Return whether the run replaces this writer's settings and holds."""
        return includes(self.replaced, [writer])

    def is_own(self, writer: Writer) -> bool:
        """Return whether this writer is an earlier run of the same input."""
        return writer == self.writer or {writer, self.writer} == UNNAMED_INVENTORY


def includes(group: Collection[str], writers: Collection[Writer]) -> bool:
    """Return whether a set of a policy has any of these writers."""
    return any(writer in group or kind_of(writer) in group for writer in writers)


def check_name(name: Any) -> None:
    """Raise Refused unless this is a valid bcd_writer."""
    if not (isinstance(name, str) and NAME.fullmatch(name)):
        raise Refused(f"Invalid bcd_writer {shorten(repr(name), 80)}: use up to 64 letters, digits, '_', '.' or '-'.")


def check_names(options: SectionOptions | HoldsOptions) -> None:
    """Raise Refused for an invalid name in the options, which may come from any account through the helper."""
    of_overrides = options.overridden_by if isinstance(options, SectionOptions) else None
    for name in {options.writer_name, of_overrides} - {None}:
        check_name(name)


def _writer(options: SectionOptions | HoldsOptions) -> Writer:
    if options.complete or options.signed_spec is not None or options.node_spec in ("given", "acknowledgement"):
        return SPEC
    if options.writer_name is not None:
        return _named(options.writer_name)
    return options.writer or TASK


def _named(name: str) -> Writer:
    return f"{NAMED} {name}"


def _own(writer: Writer) -> frozenset[str]:
    if writer in TASKS:
        return NOBODY
    return UNNAMED_INVENTORY if writer in UNNAMED_INVENTORY else frozenset([writer])


def _common(options: SectionOptions | HoldsOptions) -> Policy:
    writer = _writer(options)
    return Policy(
        writer,
        judges_waits=options.fail_on is None and writer != SPEC and not options.origin.is_replay,
        is_replay=options.origin.is_replay,
        is_signed=options.signed_spec is not None,
        is_complete=options.complete,
        lacks_spec=options.node_spec in ("expected", "overrides"),
    )


def section_policy(options: SectionOptions) -> Policy:
    """Return the policy of host_section or host_plan, and so of the role bcd_converge."""
    policy = _common(options)._replace(known=frozenset(options.known or ()), keeps_units=bool(options.keep_units))
    if policy.is_spec:
        trusted = EVERYONE - {*TASKS} if policy.is_replay else EVERYONE
        replaced = EVERYONE if policy.is_signed else EVERYONE - {SHARED}  # nothing unsigned may extend a signed spec
        return policy._replace(replaced=replaced, removed=EVERYONE, trusted=trusted, finishes_removals=True)
    has_own_units = bool(options.units or options.wire_units) and options.node_spec != "overrides"
    needs_control_plane = options.node_spec == "expected" and not options.has_section
    return _with_removals(policy, options)._replace(
        judges_waits=policy.judges_waits and not needs_control_plane,
        defers_to_spec=not (has_own_units or options.take_over),
        needs_control_plane=needs_control_plane,
    )


def _with_removals(policy: Policy, options: SectionOptions) -> Policy:
    """Add what a section removes that is no NodeSpec. One that is set to replace counts as the inventory's."""
    replaces_all = options.keep_units is False
    is_explicit = replaces_all or options.take_over
    writer = INVENTORY if policy.is_task and is_explicit else policy.writer
    is_play = options.writer is None
    of_overrides = INVENTORY if is_play else TASK
    replaced = _own(writer)
    if options.overridden_by is not None:
        of_overrides = _named(options.overridden_by)
        replaced |= NOBODY if is_play else {of_overrides}  # a play's overrides are all of its input
    is_fleet = options.writer == FLEET
    removed = frozenset([writer]) if is_fleet else NOBODY
    if options.take_over:
        replaced |= {SPEC}
        removed |= {SPEC}
    if replaces_all:
        replaced |= EVERYONE - {SPEC, SHARED}
        removed = EVERYONE
    return policy._replace(
        writer=writer,
        replaced=replaced,
        removed=removed,
        trusted=_own(writer) | UNNAMED_INVENTORY | {SPEC} if is_explicit else NOBODY,
        finishes_removals=replaces_all or is_fleet or policy.writer == INVENTORY,
        of_overrides=of_overrides,
        is_fleet=is_fleet,
    )


def unit_policy(request: SingleUnitRequest) -> Policy:
    """Return the policy of a unit's own module. With a signed spec, it applies a part of that."""
    if request.signed_spec is not None:
        return Policy(SPEC, replaced=EVERYONE, is_module=True, is_signed=True)
    policy = Policy(SHARED if request.exclusive is False else TASK, judges_waits=True, is_module=True)
    return policy._replace(replaced=EVERYONE - {SPEC}) if request.exclusive else policy


def holds_policy(options: HoldsOptions) -> Policy:
    """Return the policy of cdi_holds, and so of the role bcd_devices, which always says who writes."""
    policy = _common(options)._replace(is_module=options.writer is None, is_bare=options.node_spec == "acknowledgement")
    replaced = _own(policy.writer)
    if options.exclusive:
        replaced |= EVERYONE - {SPEC}
    if options.take_over:
        replaced |= {SPEC}
    return policy._replace(replaced=replaced)


def only_guests(options: HoldsOptions) -> HoldsOptions:
    """Return the options of a run that lists guests but no assignments. A missing list releases no hold."""
    return options._replace(assignments=[], exclusive=False, take_over=False, writer=None, writer_name=None)
