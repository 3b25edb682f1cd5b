# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Set kernel arguments for systemd-boot and unified kernel images, in /etc/kernel/cmdline and what is built from it.

systemd-boot entries are edited in place, because kernel-install would rewrite them completely. A unified image
embeds its command line and is rebuilt. Proxmox refreshes its partitions with its own tool.
"""

from __future__ import annotations

import json
import re
from typing import Any

from ...engine.observations import File
from ...engine.step import Effect, Step, fail, remove, run
from ...formats.cmdline import Group, edit_cmdline, groups, missing_groups, words
from ...formats.cmdline_effect import conflicting_groups
from .loader import Boot, Change, LoaderPlan, edit_shared_file, edited_lines

FOLLOW_UP = "boot image"
BOOTCTL_LIST = "bootctl list --json=short"
OPTIONS = re.compile(r"^(options[ \t]+)(.*)$", re.MULTILINE)

KERNEL_CMDLINE = "/etc/kernel/cmdline"
VENDOR_CMDLINE = "/usr/lib/kernel/cmdline"


def plan_change(boot: Boot, change: Change) -> LoaderPlan:
    """Plan the change to /etc/kernel/cmdline for future kernels, then to the current entries or images."""
    booted = tuple(entry_line(file.text) for file in _entries(boot).values()) or _image_command_lines(boot)
    observed = boot.files.get(KERNEL_CMDLINE)
    text = ""
    created = change.created
    if observed is not None:
        text = observed.text
        foreign = change.foreign(booted or (parse_cmdline_file(text),))
    else:
        foreign = change.foreign(booted)
        if change.wanted:
            managed = (*change.stale, *(group for group in change.wanted if group not in foreign))
            text = created = initial_cmdline(boot, booted, managed)
    after = with_arguments(text, change.stale, change.wanted)
    plan_steps = _steps_in_place if boot.loader.tool == "entries" else _steps_with_tool
    steps = plan_steps(boot, change, after)
    edited = (parse_cmdline_file(text), *booted)
    return LoaderPlan(steps, foreign, created, _conflict_notes(edited, change), booted, edited)


def _steps_in_place(boot: Boot, change: Change, text: str) -> tuple[Step, ...]:
    """Give /etc/kernel/cmdline this text, or remove it if bcd created it and no longer needs it. Edit the entries."""
    observed = boot.files.get(KERNEL_CMDLINE)
    steps: tuple[Step, ...] = ()
    if observed is not None or change.wanted:
        steps = edit_shared_file(KERNEL_CMDLINE, observed, text, _disposable_text(boot, change))
    return steps + _entry_steps(boot, change)


def _steps_with_tool(boot: Boot, change: Change, text: str) -> tuple[Step, ...]:
    """Give /etc/kernel/cmdline this text, and run the tool that builds from it.

    A file that bcd created and no longer needs is removed last: without it the tool would copy the running command
    line, which still has the unit's arguments.
    """
    observed = boot.files.get(KERNEL_CMDLINE)
    steps: tuple[Step, ...] = ()
    if observed is not None or change.wanted:
        steps = edit_shared_file(KERNEL_CMDLINE, observed, text, None, (FOLLOW_UP,))
    steps += _entry_steps(boot, change)
    steps += _rebuild_steps(boot, change, text, bool(steps))
    if not steps and observed and observed.text == _disposable_text(boot, change):
        return (remove(KERNEL_CMDLINE, f"Remove {KERNEL_CMDLINE} (bcd created it for its boot arguments)"),)
    return steps


def _disposable_text(boot: Boot, change: Change) -> str | None:
    """Return the text at which /etc/kernel/cmdline may be removed, or None if the file has to stay."""
    if change.wanted or boot.initial_text is not None:  # another unit's record keeps the file too
        return None
    return change.created


def _entries(boot: Boot) -> dict[str, File]:
    return {path: file for path, file in boot.files.items() if path.endswith(".conf") and file}


def _entry_steps(boot: Boot, change: Change) -> tuple[Step, ...]:
    steps: tuple[Step, ...] = ()
    for path, file in _entries(boot).items():
        steps += edit_shared_file(path, file, edit_entry(file.text, change.stale, change.wanted))
    return steps


def entry_line(text: str) -> str:
    """Return a loader entry's command line: its options lines, joined."""
    return " ".join(line for _key, line in OPTIONS.findall(text))


def edit_entry(text: str, drop: tuple[Group, ...], add: tuple[Group, ...]) -> str:
    """Return the entry with its options edited."""
    after = iter(edited_lines(tuple(line for _key, line in OPTIONS.findall(text)), drop, add))
    return OPTIONS.sub(lambda match: match.group(1) + next(after), text)


def _image_command_lines(boot: Boot) -> tuple[str, ...]:
    """Return the command lines of this system's unified images, if bootctl lists them."""
    answer = boot.answers.get(BOOTCTL_LIST)
    return parse_list(answer.out, boot.images) if answer and answer.rc == 0 else ()


def _rebuild_steps(boot: Boot, change: Change, text: str, changed: bool) -> tuple[Step, ...]:
    """Run the tool that builds images, or entries that bcd cannot read, from /etc/kernel/cmdline."""
    answer = boot.answers.get(BOOTCTL_LIST)
    listed = _image_command_lines(boot)
    differs = any(
        missing_groups(line, change.wanted) or any(group in groups(words(line)) for group in change.stale)
        for line in listed
    )
    if not (changed or differs or FOLLOW_UP in change.follow_ups):
        return ()
    calls = _rebuild_commands(boot, parse_cmdline_file(text))
    if not calls:
        message = (
            f"{change.unit}: Cannot build a unified kernel image: no kernel image is under /lib/modules or /boot. "
            "Install a kernel, then run again."
        )
        return (fail("Build the unified kernel images", message),)
    effects: tuple[Effect, ...] = ()
    if answer and answer.rc == 0:
        effects = (Effect("answers", BOOTCTL_LIST, predicted_list(answer.out, boot.images, change)),)
    argv, action = calls[-1]
    steps = (*(run(*call) for call in calls[:-1]), run(argv, action, completes=(FOLLOW_UP,), effects=effects))
    private = tuple(parse_cmdline_file(text).split())  # dracut takes them as an option, and prints them
    return tuple(step._replace(private=private) for step in steps)


def _rebuild_commands(boot: Boot, line: str) -> list[tuple[tuple[str, ...], str]]:
    tool = boot.loader.tool
    if tool == "proxmox-boot-tool":
        return [((tool, "refresh"), "Refresh the boot partitions with proxmox-boot-tool")]
    if tool == "mkinitcpio":
        return [((tool, "-P"), "Build the unified kernel images with mkinitcpio")]
    commands = []
    for release, image in sorted(boot.kernels.items()):
        argv: tuple[str, ...] = (tool, "add", release, image)
        if tool == "dracut":
            argv = (tool, "--force", "--uefi", "--kver", release, "--kernel-cmdline", line)
        commands.append((argv, f"Build the unified image of kernel {release} with {tool}"))
    return commands


def _images(output: str, names: tuple[str, ...]) -> tuple[list[Any], list[dict[str, Any]]]:
    """Return all entries that bootctl lists, and the unified images with these file names."""
    try:
        listed = json.loads(output)
    except ValueError:
        return [], []
    entries = [entry for entry in listed if isinstance(entry, dict)] if isinstance(listed, list) else []
    images = [
        entry
        for entry in entries
        if str(entry.get("type")) == "type2"
        and isinstance(entry.get("options"), str)
        and str(entry.get("path")).rpartition("/")[2] in names
    ]
    return entries, images


def parse_list(output: str, names: tuple[str, ...]) -> tuple[str, ...]:
    """Return the command lines of the named unified images from bootctl's output."""
    return tuple(entry["options"] for entry in _images(output, names)[1])


def predicted_list(output: str, names: tuple[str, ...], change: Change) -> str:
    """Return bootctl's output as it will be after the change."""
    entries, images = _images(output, names)
    for entry in images:
        entry["options"] = edited_lines((entry["options"],), change.stale, change.wanted)[0]
    return json.dumps(entries)


def _conflict_notes(lines: tuple[str, ...], change: Change) -> tuple[str, ...]:
    return tuple(
        f"{change.unit}: {KERNEL_CMDLINE} or a loader entry also has {' '.join(group)}, which bcd does not manage. "
        "Only one value takes effect, so remove that one."
        for group in conflicting_groups(lines, change.wanted, change.stale)
    )


# Reading and editing /etc/kernel/cmdline, which kernel-install and similar tools use for kernels installed later.


def _has_arguments(line: str) -> bool:
    return bool(line.strip()) and not line.lstrip().startswith("#")


def parse_cmdline_file(text: str) -> str:
    """Return the file's command line: its lines without the comments, joined."""
    return " ".join(line.strip() for line in text.split("\n") if _has_arguments(line))


def with_arguments(text: str, drop: tuple[Group, ...], add: tuple[Group, ...]) -> str:
    """Return the edited file. Comments, blank lines and other arguments are kept."""
    lines = text.split("\n")
    indexes = [number for number, line in enumerate(lines) if _has_arguments(line)]
    if not indexes:
        line = edit_cmdline("", (), add)
        return f"{line}\n{text}" if line else text
    for number, line in zip(indexes, edited_lines(tuple(lines[number] for number in indexes), drop, add)):
        lines[number] = line
    return "\n".join(lines)


def initial_cmdline(boot: Boot, booted: tuple[str, ...], managed: tuple[Group, ...]) -> str:
    """Return the text for a missing /etc/kernel/cmdline: kernel-install's fallback, without the loader's additions.

    The running command line keeps a removed unit's arguments until the next boot, so the closest of the `booted`
    command lines is used in its place.
    """
    vendor = boot.files.get(VENDOR_CMDLINE)
    running = set(words(boot.running))
    nearest = min(booted, key=lambda line: len(running ^ set(words(line))), default=boot.running)
    line = parse_cmdline_file(vendor.text) if vendor else nearest
    kept = [word for word in words(line) if not word.startswith(("BOOT_IMAGE=", "initrd="))]
    return edit_cmdline(" ".join(kept), managed, ()) + "\n"
