# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plan the arguments of the next boot, and wait for a reboot while the running kernel's differ."""

from __future__ import annotations

from typing import NamedTuple

from ...engine.file_steps import ensure_file
from ...engine.observations import File
from ...engine.plan import History, Plan, PlanBuilder
from ...engine.unit_names import KERNEL_ARGUMENTS as UNIT
from ...errors import Refused
from ...formats.cmdline import edit_cmdline, groups, misordered_groups, name, same_name_arguments, unquoted, words
from ...formats.cmdline_effect import overridden_groups
from ...nvidia.gsp_firmware import IgnoredOption
from ...system.boot.arguments import STEP_GROUP, Arguments, ensure_arguments, read_record
from ...system.boot.loader import Boot
from .conflicts import refuse_conflicts, refuse_unpaired_pages
from .settings import MAX_LENGTH, Settings

# The boot id, then the arguments that the unit has removed and the running kernel still has.
REMOVED = "/run/bcd-hostconfig/removed-kernel-arguments"
NETWORK = frozenset(("net.ifnames", "net.naming_scheme", "biosdevname", "ifname", "ip", "ipv6.disable"))


class State(NamedTuple):
    """The observed state of the kernel-arguments unit."""

    boot: Boot
    removed: File | None
    ignored_by_driver: IgnoredOption = IgnoredOption()


def plan(settings: Settings, observed: State, history: History) -> Plan:
    """Plan the arguments. Raises Refused if the host's command line cannot take them."""
    builder = PlanBuilder()
    wanted = settings.arguments
    refuse_conflicts(wanted, history)
    observed.ignored_by_driver.report(builder, UNIT)
    with builder.group(STEP_GROUP):
        owned = tuple(map(unquoted, read_record(observed.boot).owned))
        removed = _record_removed(builder, [word for word in owned if word not in wanted], observed, history)
        status = ensure_arguments(builder, UNIT, wanted, observed.boot, history)
        lines = tuple(map(unquoted, status.lines))
        for line in lines:
            _require_room(line, owned, wanted)
            refuse_unpaired_pages(line, owned, wanted)
        if observed.boot.loader.tool and status.loader and not builder.has_failed(history):
            leaving = [word for word in removed if word not in wanted and not (lines and word in words(lines[0]))]
            _wait_for_reboot(builder, wanted, leaving, status._replace(lines=lines), observed.boot.running)
            _note_console(builder, wanted, lines)
    return builder.plan()


def absent(observed: State, history: History) -> Plan:
    """Remove the arguments that the unit added."""
    return plan(Settings(()), observed, history)


def _record_removed(builder: PlanBuilder, stale: list[str], observed: State, history: History) -> list[str]:
    """Return the running kernel's arguments that the unit has removed in this boot, and record them before it does."""
    recorded = words(observed.removed.text) if observed.removed else ()
    earlier = recorded[1:] if recorded[:1] == (history.boot_id,) else ()
    removed = [word for word in dict.fromkeys((*earlier, *stale)) if word in words(observed.boot.running)]
    if removed:
        ensure_file(builder, REMOVED, " ".join((history.boot_id, *removed)) + "\n", observed.removed)
    return removed


def _require_room(line: str, owned: tuple[str, ...], wanted: tuple[str, ...]) -> None:
    """Raise Refused if the kernel would not get the arguments that are added to this line."""
    if set(wanted) <= set(words(line)):
        return
    if "--" in words(line):
        raise Refused(f"{UNIT}: The boot loader's command line has --, after which arguments go to init. Remove it.")
    length = len(edit_cmdline(line, groups(owned), groups(wanted)))
    if length > MAX_LENGTH:
        raise Refused(
            f"{UNIT}: The command line would have {length} characters, and the kernel may drop its end. Remove "
            f"arguments until it has at most {MAX_LENGTH}."
        )


def _wait_for_reboot(
    builder: PlanBuilder, wanted: tuple[str, ...], leaving: list[str], status: Arguments, running: str
) -> None:
    missing = [word for word in wanted if word not in words(running)]
    changes = [f"{verb} {' '.join(some)}" for verb, some in (("adds", missing), ("removes", leaving)) if some]
    if not changes and _order_changes(wanted, status.lines, running):
        changes = ["changes the order of a repeated argument"]
    if not changes and not status.active:
        overridden = overridden_groups(running, groups(wanted))
        changes = [f"puts {' '.join(group)} into effect" for group in overridden]
    if not changes:
        return
    message = f"{UNIT}: The next boot {' and '.join(changes)}: reboot the node"
    if status.booted_without:
        message += (
            f". The kernel booted without the argument, although {status.loader} was configured before this boot. "
            "Check which boot loader and entry the node uses."
        )
    builder.wait("RebootRequired", message, status.booted_without)
    if any(name(word) == "default_hugepagesz" for word in missing):
        builder.warn(
            "default_hugepagesz also sets the page size of vm.nr_hugepages and /dev/hugepages. Check what uses them "
            "before the reboot."
        )
    builder.warn(
        *(
            f"{UNIT}: Changing {word} may rename or reconfigure the interface that ssh uses. Check the network "
            "configuration, and reboot one host first."
            for word in (*missing, *leaving)
            if name(word) in NETWORK
        )
    )


def _order_changes(wanted: tuple[str, ...], lines: tuple[str, ...], running: str) -> bool:
    """Return whether the last occurrences of a repeated name's values come in another order at the next boot."""

    def order(line: str) -> list[str]:
        return sorted(dict.fromkeys(word for word in reversed(words(line)) if word in wanted), key=name)

    if not lines:
        return bool(misordered_groups(running, groups(wanted)))
    return all(order(line) != order(running) for line in lines)


def _note_console(builder: PlanBuilder, wanted: tuple[str, ...], lines: tuple[str, ...]) -> None:
    """Report a console that follows the unit's last one, as GRUB_CMDLINE_LINUX_DEFAULT does on cloud images."""
    listed = same_name_arguments(" ".join(wanted), ("console",))
    booted = same_name_arguments(lines[0], ("console",)) if lines else ()
    if listed and listed[-1] in booted[:-1] and listed[-1] != booted[-1]:
        builder.advise(
            f"{UNIT}: {booted[-1]}, which bcd does not manage, follows {listed[-1]} and becomes /dev/console. Remove "
            "it from the boot loader's settings if that is not intended."
        )
