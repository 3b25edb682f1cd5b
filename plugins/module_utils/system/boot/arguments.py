# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Manage a unit's kernel command line arguments on the boot loader that the machine uses.

The `grub`, `grubby`, `systemd_boot` and `ostree` modules plan the changes. This module chooses among them, records
which arguments a unit owns, and compares them with the running kernel's.
"""

from __future__ import annotations

from typing import NamedTuple

from ...engine.file_steps import ensure_absent, ensure_file
from ...engine.plan import History, PlanBuilder
from ...engine.state_format import STATE, VISIBLE_NAMES, Fields, StateFile
from ...engine.step import Step, fail, remove
from ...engine.unit_names import HUGEPAGES
from ...errors import Refused
from ...formats.cmdline import Group, edit_cmdline, flatten_groups, groups, misordered_groups, missing_groups, unquoted
from ...formats.cmdline_effect import is_single_valued, overridden_groups
from . import grub, grubby, ostree, systemd_boot
from .loader import GRUB, GRUBBY, OSTREE, SYSTEMD_BOOT, UKI, Boot, Change, LoaderPlan, drop_in

RECORD_DIR = f"{STATE}/bootargs"
STEP_GROUP = "boot arguments"
PLANNERS = {GRUB: grub.plan_change, GRUBBY: grubby.plan_change, OSTREE: ostree.plan_change}
LOADER_NAMES = {
    GRUB: "GRUB",
    GRUBBY: "GRUB (grubby)",
    SYSTEMD_BOOT: "systemd-boot",
    UKI: "a unified kernel image",
    OSTREE: "ostree",
}


class Arguments(NamedTuple):
    """The status of the wanted arguments before any step of this plan."""

    active: bool  # they are in effect or, if none are wanted, the running kernel has none that the unit owns
    booted_without: bool = False  # they were written before this boot, but the kernel did not get them
    loader: str = ""  # the name for messages
    lines: tuple[str, ...] = ()  # the command lines of the boot entries


class Record(NamedTuple):
    """A unit's state file: the arguments last requested, those that bcd may remove, and the boot that wrote them.

    `created` is the initial text of a file that bcd had to create.
    """

    arguments: tuple[str, ...] = ()
    owned: tuple[str, ...] = ()
    boot_id: str = ""
    created: str | None = None


def record_path(unit: str) -> str:
    """Return the path of the unit's state file."""
    return f"{RECORD_DIR}/{unit}"


def _decode(fields: Fields) -> Record:
    return Record(tuple(fields["arguments"]), tuple(fields["owned"]), fields["boot_id"], fields.get("created"))


FILES = StateFile(
    RECORD_DIR,
    names=VISIBLE_NAMES,
    shape={"arguments": [str], "owned": [str], "boot_id": str, "created": (str, None)},
    decode=_decode,
    encode=Record._asdict,
    mode=0o644,
)


def read_record(boot: Boot) -> Record:
    """Return the unit's record, or an empty one. Raises StepFailed if it is damaged or has another version."""
    if boot.record is None:
        return Record()
    return FILES.at(record_path(boot.unit)).parse(boot.record.text)


def ensure_arguments(
    builder: PlanBuilder, unit: str, wanted: tuple[str, ...], boot: Boot, history: History
) -> Arguments:
    """Plan that the next boot has exactly these arguments from the unit. With none, remove those that it owns.

    Other arguments keep their place and order, and the values of a repeated key come in the order of `wanted`. Raises
    Refused if both cannot hold. The steps form the group "boot arguments", which fails, retryably, if no boot loader
    can be changed or another argument overrides one of these.
    """
    result: list[Arguments] = []
    with builder.group(STEP_GROUP):
        result.append(_plan_arguments(builder, unit, wanted, boot, history))
    return result[0] if result else Arguments(active=False)  # the group reports why it is unknown


def _plan_arguments(
    builder: PlanBuilder, unit: str, wanted: tuple[str, ...], boot: Boot, history: History
) -> Arguments:
    previous = read_record(boot)
    active = _is_active(unit, wanted, previous, boot.running)
    loader = LOADER_NAMES.get(boot.loader.kind, "no known boot loader")
    has_work = bool(wanted or boot.record)
    if history.is_image and not _is_editable_in_image(boot, wanted):
        if has_work:
            builder.defer(f"Set the boot arguments ({' '.join(wanted) or 'none'}): the image has {loader}")
        return Arguments(active)
    if not boot.loader.tool:
        is_from_image = boot.loader.kind == OSTREE and active and ostree.image_has(boot, wanted)
        if has_work and not is_from_image:
            builder.add(fail(f"Set the boot arguments of {unit}", _missing_tool_message(unit, boot)))
        return Arguments(active, loader=loader)

    change = _change_for(unit, wanted, previous, boot, history)
    loader_plan = _plan_loader(builder, boot, change, history)
    written = not loader_plan.steps
    is_unchanged = written and previous.arguments == wanted
    written_in = previous.boot_id if is_unchanged else history.boot_id
    after = Record(wanted, _owned_after(change, loader_plan), written_in, loader_plan.created)
    before = after._replace(owned=flatten_groups(change.stale) + after.owned)
    _plan_recorded(builder, record_path(unit), boot, loader_plan, before, after)
    if written:
        builder.add(*_fail_overridden(boot, _checked_groups(unit, wanted), loader_plan))
    builder.advise(*loader_plan.notes)
    booted_without = bool(wanted) and not active and written_in not in ("", history.boot_id)
    return Arguments(active, booted_without, loader, loader_plan.lines)


def _is_active(unit: str, wanted: tuple[str, ...], previous: Record, running: str) -> bool:
    """Return `Arguments.active` for the running kernel's command line."""
    if not wanted:
        gone = missing_groups(running, groups(map(unquoted, previous.owned)))
        return len(gone) == len(groups(previous.owned))
    if missing_groups(running, groups(wanted)):
        return False
    return not overridden_groups(running, _checked_groups(unit, wanted))


def _checked_groups(unit: str, wanted: tuple[str, ...]) -> tuple[Group, ...]:
    """Return the groups that no other argument may override."""
    if unit == HUGEPAGES:  # it reads the pools, and can fill them without a boot
        return ()
    return groups(wanted)


def _is_editable_in_image(boot: Boot, wanted: tuple[str, ...]) -> bool:
    """Only GRUB, bootc and plain loader entries are. The other loaders' tools would use the builder's command line."""
    if boot.loader.kind in (GRUB, GRUBBY):
        return bool(boot.loader.tool)
    if boot.loader.tool == "bootc":  # the clone's loader decides whether a semicolon needs quotes
        return ";" not in "".join(wanted)
    return boot.loader.tool == "entries"


def _change_for(unit: str, wanted: tuple[str, ...], previous: Record, boot: Boot, history: History) -> Change:
    requested = groups(_spelled(word, boot) for word in wanted)
    owned = groups(previous.owned)
    stale = tuple(group for group in owned if group not in requested)
    created = boot.initial_text if previous.created is None else previous.created
    return Change(unit, requested, stale, created, history.follow_ups, owned, boot.running)


def _plan_loader(builder: PlanBuilder, boot: Boot, change: Change, history: History) -> LoaderPlan:
    """Return the loader's plan, without the commands that an image has to defer. No step is added to the builder."""
    loader_plan = _plan_in_order(boot, change)
    steps = _remove_unused_drop_in(boot, change.unit) + loader_plan.steps
    if history.is_image and boot.loader.kind == GRUB and not any(boot.made.values()):
        builder.defer("Generate GRUB's menu, which the image does not have yet")
        steps = tuple(step for step in steps if step.kind != "run")
    if any({grub.FOLLOW_UP, systemd_boot.FOLLOW_UP}.intersection(step.completes) for step in steps):
        steps = (steps[0]._replace(writes_menu=True), *steps[1:])
    return loader_plan._replace(steps=steps)


def _owned_after(change: Change, loader_plan: LoaderPlan) -> tuple[str, ...]:
    """Return the wanted arguments that bcd may remove later: all but those that the site had set before."""
    return flatten_groups(group for group in change.wanted if group in change.owned or group not in loader_plan.foreign)


def _fail_overridden(boot: Boot, wanted: tuple[Group, ...], loader_plan: LoaderPlan) -> tuple[Step, ...]:
    """Return a failing step if another value would take effect at the next boot, so that no reboot is asked for."""
    lines = loader_plan.lines or loader_plan.edited
    if boot.loader.kind == GRUB:
        lines = lines[:1]  # the others are the same, or recovery entries
    overridden = dict(pair for line in lines for pair in overridden_groups(line, wanted).items())
    if not overridden:
        return ()
    problems = " ".join(_describe_override(boot, own, other) for own, other in overridden.items())
    return (fail(f"Put {' '.join(flatten_groups(overridden))} into effect", f"{boot.unit}: {problems}"),)


def _describe_override(boot: Boot, own: Group, other: Group) -> str:
    ours = " ".join(own)
    theirs = " ".join(other)
    places = [path for path, file in boot.files.items() if file and theirs in file.text]
    if boot.loader.kind in (GRUBBY, OSTREE, UKI):
        places.append(f"the boot entries (with {boot.loader.tool})")
    place = " and ".join(places) or "the boot loader's settings"
    if boot.loader.kind == GRUB:
        place += f", and run {' '.join(grub.regenerate_command(boot))}"
    if is_single_valued(other):
        return f"{ours} has no effect, because {theirs} overrides it. Remove {theirs} from {place}."
    return (
        f"{theirs} may override {ours}. If both values apply, list both in the loader's order. Otherwise edit {place}."
    )


def _spelled(word: str, boot: Boot) -> str:
    """Quote a value with a semicolon, at which GRUB would end the command, also in a loader entry.

    GRUB removes the quotes. A backslash would not survive grubby's sed.
    """
    is_grub = boot.loader.kind in (GRUB, GRUBBY) or (boot.loader.kind == OSTREE and "BOOT_IMAGE=" in boot.running)
    name, _equals, value = word.partition("=")
    return f"{name}='{value}'" if is_grub and ";" in value else word


def _plan_in_order(boot: Boot, change: Change) -> LoaderPlan:
    """Return the loader's plan, in which the unit's own arguments are removed and added again if they are misplaced."""
    planner = PLANNERS.get(boot.loader.kind, systemd_boot.plan_change)
    planned = planner(boot, change)
    misordered = dict.fromkeys(group for line in planned.edited for group in misordered_groups(line, change.wanted))
    if not misordered:
        return planned
    moved = tuple(group for group in misordered if group in change.owned)
    planned = planner(boot, change._replace(stale=change.stale + moved))
    unmoved = (edit_cmdline(line, moved, ()) for line in planned.edited)
    if not planned.steps or any(misordered_groups(line, change.wanted) for line in unmoved):
        raise Refused(
            f"{change.unit}: The boot loader already has {' '.join(flatten_groups(misordered))} in another order, and "
            "bcd moves only the arguments that it added. List them in the boot loader's order, or remove them there."
        )
    return planned


def _plan_recorded(
    builder: PlanBuilder, path: str, boot: Boot, loader_plan: LoaderPlan, before: Record, after: Record
) -> None:
    """Plan the steps, preceded by a record of every argument that the unit may own while they run.

    The record is narrowed or removed only when a later probe finds nothing left to do. A tool's success is thus read
    back while the arguments to remove are still known.
    """
    if loader_plan.steps:
        if after.arguments:
            ensure_file(builder, path, FILES.render(before), boot.record, mode=FILES.mode)
        builder.add(*loader_plan.steps)
    elif after.arguments:
        ensure_file(builder, path, FILES.render(after), boot.record, mode=FILES.mode)
    else:
        ensure_absent(builder, path, boot.record)


def _remove_unused_drop_in(boot: Boot, unit: str) -> tuple[Step, ...]:
    """Remove the unit's update-grub drop-in if the machine now uses another loader, since nothing else would."""
    drop_in_path = drop_in(unit)
    if boot.loader.tool == "update-grub" or not boot.files.get(drop_in_path):
        return ()
    action = f"Remove {drop_in_path} (the host now boots with {LOADER_NAMES[boot.loader.kind]})"
    if boot.loader.kind == GRUB:
        return (remove(drop_in_path, action, schedules=(grub.FOLLOW_UP,)),)
    return (remove(drop_in_path, action),)


def _missing_tool_message(unit: str, boot: Boot) -> str:
    reasons = {
        GRUB: (
            "the host boots with GRUB, but none of update-grub, grubby, grub2-mkconfig and grub-mkconfig is installed"
        ),
        SYSTEMD_BOOT: (
            "the host boots with systemd-boot, but has no loader entry under /efi, /boot or /boot/efi (is the EFI "
            "system partition mounted?)"
        ),
        UKI: "the host boots a unified kernel image, but none of kernel-install, mkinitcpio and dracut is installed",
        OSTREE: (
            "the host boots with ostree or bootc, but rpm-ostree is not installed or cannot manage it (target: image "
            "puts them into a bootc image)"
        ),
    }
    reason = reasons.get(
        boot.loader.kind, "no supported boot loader was found, and neither update-grub nor grubby is installed"
    )
    return (
        f"{unit}: Cannot set boot arguments: {reason}. Install the missing component or set the arguments manually, "
        "then run again."
    )
