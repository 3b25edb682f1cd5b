# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Boot arguments for the huge pages that the running kernel cannot provide."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Mapping
from typing import NamedTuple

from ...engine.codes import WaitReason
from ...engine.file_steps import ensure_absent, ensure_file
from ...engine.observations import File
from ...engine.plan import History, PlanBuilder
from ...engine.state_format import STATE, VERSION, Fields, StateFile
from ...engine.unit_names import HUGEPAGES as UNIT
from ...formats.cmdline import Group, edit_cmdline, flatten_groups, groups, same_name_arguments, words
from ...system.boot import grub
from ...system.boot.arguments import STEP_GROUP, Arguments, ensure_arguments, read_record
from ...system.boot.loader import GRUB, Boot
from ...system.kernel.page_pools import LARGE_SIZES, SIZE_2M, SIZE_512M, Gap, Size, describe_gaps

RECORDS = {size: f"{STATE}/hugepages-{size.short.lower()}-boot" for size in LARGE_SIZES}
RECORD_FILES: dict[Size, StateFile[Fields]] = {
    size: StateFile(
        path, shape={"count": int}, decode=dict, encode=dict, mode=0o644, if_lost="the next pass recreates it"
    )
    for size, path in RECORDS.items()
}
ARGUMENTS = f"{STATE}/bootargs/hugepages"  # this unit's state file in system.boot.arguments
LATE_COUNT = re.compile(r"^[^#\n]*GRUB_CMDLINE_LINUX_DEFAULT\+?=.*\bhugepages=", re.MULTILINE)

DEFAULT_OF_64K_KERNEL = re.compile(r"^Hugepagesize:\s+(524288|16777216) kB", re.MULTILINE)
UNSIZED = 0  # the size of a count that comes before any size


class Reservation(NamedTuple):
    """The state files of the boot reservations and of their kernel arguments, and the boot loader.

    `native` is the kernel's default page size without default_hugepagesz=. `boot` is None if it was not read, because
    nothing is reserved and no pages are missing.
    """

    records: Mapping[Size, File]
    arguments: File | None
    native: Size
    boot: Boot | None = None

    @property
    def exists(self) -> bool:
        """Whether there is a reservation, including a partial one from an interrupted pass."""
        return bool(self.records) or self.arguments is not None


class LargePages(NamedTuple):
    """The requested pages of a large size, the arguments that would reserve them, and the kernel's shortfall."""

    total: int
    arguments: Group
    gaps: tuple[Gap, ...]


class Request(NamedTuple):
    """The requested pages of each managed large size, and the 2 MiB (`small`) pages, None if not managed."""

    large: Mapping[Size, LargePages]
    small: int | None
    needs_small_pool: bool

    @property
    def short(self) -> dict[Size, LargePages]:
        """The large sizes of which the running kernel has too few pages."""
        return {size: pages for size, pages in self.large.items() if pages.gaps}


def reserve(builder: PlanBuilder, request: Request, reservation: Reservation, history: History) -> None:
    """Add a reservation if the kernel falls short, update an existing one, or remove it.

    The state file is written before the arguments and removed after them, so the next pass resumes an interrupted
    one.
    """
    boot = reservation.boot
    native = reservation.native
    if boot is None or not (reservation.exists or request.short or request.needs_small_pool):
        return
    with builder.group(STEP_GROUP):
        pairs = _argument_pairs(request, reservation, boot)
        for size, pages in request.large.items():
            if boot.loader.tool and pages.arguments in pairs:
                ensure_file(builder, RECORDS[size], render_record(pages.total), reservation.records.get(size))
        status = ensure_arguments(builder, UNIT, flatten_groups(pairs), boot, history)
        builder.advise(*_conflicts(status.lines, pairs, native))
        for size, pages in request.large.items():
            if not pages.total:
                ensure_absent(builder, RECORDS[size], reservation.records.get(size))
        if boot.loader.tool and STEP_GROUP not in history.failed:
            _wait_for_pages(builder, request, status, boot.running, native)


def _conflicts(lines: Iterable[str], pairs: tuple[Group, ...], native: Size) -> list[str]:
    """Describe each conflict between bcd's pairs and the other arguments on these command lines, once."""
    messages = []
    for line in lines:
        messages += ignored_pairs(line, pairs, native)
        messages += displaced_counts(line, pairs, native)
    return list(dict.fromkeys(messages))


def _wait_for_pages(builder: PlanBuilder, request: Request, status: Arguments, running: str, native: Size) -> None:
    """Wait for the pages that only a boot provides. A reboot is advised only if the kernel will reserve them."""
    for size, pages in request.short.items():
        if ignored := _ignored_at_next_boot(pages.arguments, status.lines, running, native):
            builder.wait_for_site(ignored)
            continue
        is_active = status.active and not ignored_pairs(running, (pages.arguments,), native)
        reason, message = _shortfall_reason(size, pages, status._replace(active=is_active))
        builder.wait(reason, message, ineffective=status.booted_without)
    if request.needs_small_pool:
        builder.wait(
            "RebootRequired",
            f"{UNIT}: This kernel needs the boot argument {SIZE_2M.argument} for 2 MiB pages: reboot the node.",
        )


def _ignored_at_next_boot(pair: Group, lines: tuple[str, ...], running: str, native: Size) -> str:
    """Return a message if the first boot entry ignores the pair, or if another does and so did this boot."""
    candidates = lines if ignored_pairs(running, (pair,), native) else lines[:1]
    return next((message for line in candidates for message in ignored_pairs(line, (pair,), native)), "")


def _argument_pairs(request: Request, reservation: Reservation, boot: Boot) -> tuple[Group, ...]:
    """Return the size and count pairs to keep on the command line; a size that is not managed keeps its pair."""
    recorded = {pair[0]: pair for pair in groups(read_record(boot).arguments)}
    pairs = {size: recorded.get(size.argument, ()) for size in (*LARGE_SIZES, SIZE_2M)}
    for size, pages in request.large.items():
        if pairs[size] or pages.gaps or size in reservation.records:
            pairs[size] = pages.arguments
    default = default_size(boot.running, reservation.native)
    if default != SIZE_2M.kib and request.small is not None and (pairs[SIZE_2M] or request.needs_small_pool):
        pairs[SIZE_2M] = _pair(SIZE_2M, request.small)
    # The pair of the default size, unless it is a reservation, only repeats an administrator's count.
    for size in (SIZE_512M, SIZE_2M):
        if size.kib == default and size not in request.large and size not in reservation.records:
            pairs[size] = ()
            if any(pairs.values()):
                pairs[size] = _pair(size, _late_count(boot, size))
    return tuple(filter(None, pairs.values()))


def _pair(size: Size, count: int | str | None) -> Group:
    if not count:
        return ()
    return (size.argument, f"hugepages={count}")


def native_size(meminfo: str) -> Size:
    """Return the kernel's own default page size, given /proc/meminfo: 512 MiB with 64 KiB base pages."""
    return SIZE_512M if DEFAULT_OF_64K_KERNEL.search(meminfo) else SIZE_2M


def default_size(line: str, native: Size) -> int:
    """Return the default page size in KiB."""
    given = (word.partition("=")[2] for word in words(line) if word.startswith("default_hugepagesz="))
    return size_in_kib(next(given, "")) or native.kib


def size_in_kib(text: str) -> int | None:
    """Parse a page size such as 2M or 1G."""
    match = re.fullmatch(r"(\d{1,20})([KMG]?)B?", text.upper())
    return int(match.group(1)) * 1024 ** ("", "K", "M", "G").index(match.group(2)) // 1024 if match else None


def _late_count(boot: Boot, size: Size) -> str | None:
    """Return an administrator's count of default-sized pages that is in GRUB_CMDLINE_LINUX_DEFAULT without a size.

    GRUB puts it after bcd's arguments, where the kernel ignores it, so bcd repeats it with its size.
    """
    if boot.loader.kind != GRUB or not any(file and LATE_COUNT.search(file.text) for file in boot.files.values()):
        return None
    first_entry = next(iter(grub.command_lines("".join(boot.made.values()))), "")
    others = edit_cmdline(first_entry, groups(read_record(boot).owned), ())
    arguments = same_name_arguments(others, ("hugepages",))
    is_unsized = bool(arguments) and arguments[0].startswith("hugepages=")
    return reserved_pages(others, size).get(size.kib) if is_unsized else None


def reserved_pages(line: str, native: Size = SIZE_2M) -> dict[int, str]:
    """Return the effective hugepages= value for each page size in KiB, as in mm/hugetlb.c of Linux 5.8 and later.

    A count applies to the size named last. The kernel ignores a second count for a size, and a size that is named
    twice together with its count.
    """
    counts: dict[int, str] = {}
    named: set[int] = set()
    current = UNSIZED
    default = UNSIZED
    valid = True
    for name, _equals, value in (word.partition("=") for word in words(line)):
        size = size_in_kib(value) or UNSIZED
        if name == "hugepages":
            if valid:
                counts.setdefault(current, value)
            valid = True
        elif name == "hugepagesz":
            valid = bool(size) and (size not in named or (size == default and size not in counts))
            if valid:
                current = size
                named.add(size)
        elif name == "default_hugepagesz":
            valid = bool(size) and not default
            if valid:
                default = size
                if size not in named:
                    current = size
                named.add(size)
                if UNSIZED in counts:
                    counts[size] = counts.pop(UNSIZED)
    if UNSIZED in counts:
        counts[native.kib] = counts.pop(UNSIZED)
    return counts


def render_record(total: int) -> str:
    """Return the state file, which holds the number of pages of one size that are reserved on the whole host.

    Every release writes it on one line, unlike `StateFile.render`.
    """
    return json.dumps({"count": total, "version": VERSION}, sort_keys=True) + "\n"


def ignored_pairs(line: str, pairs: Iterable[Group], native: Size) -> list[str]:
    """Return a message for each of bcd's size and count pairs that is on the line and has no effect."""
    counts = reserved_pages(line, native)
    return [
        (
            f"{UNIT}: The kernel ignores {size} {count} because another boot argument names that page size first. "
            "Remove the other argument."
        )
        for size, count in pairs
        if f"{size} {count}" in line
        and counts.get(size_in_kib(size.partition("=")[2]) or UNSIZED) != count.partition("=")[2]
    ]


def displaced_counts(line: str, pairs: tuple[Group, ...], native: Size) -> list[str]:
    """Return a message for each other count that would take effect without bcd's pairs."""
    counts = reserved_pages(line, native)
    return [
        (
            f"{UNIT}: The kernel ignores hugepages={count} ({size >> 10} MiB pages) because it follows the boot "
            "arguments managed by bcd. Remove it, and set that count in the unit's settings."
        )
        for size, count in reserved_pages(edit_cmdline(line, pairs, ()), native).items()
        if counts.get(size) != count
    ]


def _shortfall_reason(size: Size, pages: LargePages, status: Arguments) -> tuple[WaitReason, str]:
    """Return the reason and message of the wait: a reboot, a boot entry with the arguments, or more memory."""
    tokens = " ".join(pages.arguments)
    problem = f"{UNIT}: Not enough {size.words} pages (allocated {describe_gaps(pages.gaps)})"
    if status.active:
        return "NotReady", (
            f"{problem}, although the kernel booted with {tokens}. The host has no more contiguous memory: lower "
            f"{size.wire}."
        )
    if status.booted_without:
        return "RebootRequired", (
            f"{problem}. The kernel booted without the argument {tokens}, although {status.loader} was configured "
            "with it. Check which boot entry is used, then reboot the node."
        )
    return "RebootRequired", f"{problem}; the boot loader reserves them from the next boot: reboot the node"
