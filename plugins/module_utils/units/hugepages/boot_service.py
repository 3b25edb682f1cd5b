# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The systemd units that restore huge pages at boot: a service that sets the pools, and a mount for each large size.

The service runs only the shell, so it works without Ansible or Python, and it stays when the unit is removed. It
also sets the transparent policy, because a kernel argument would need a reboot for every change.
"""

from __future__ import annotations

import re
from typing import NamedTuple

from ...engine.file_steps import HEADER
from ...engine.observations import File
from ...engine.plan import PlanBuilder
from ...engine.step import Effect, run
from ...system.kernel import page_pools
from ...system.kernel.page_pools import SIZES, Size, Wanted
from ...system.systemd import steps as systemd
from ...system.systemd.model import UnitFile

SERVICE = "bcd-hugepages.service"
WANTED_BY = "sysinit.target"
MOUNTS = "/proc/mounts"
FILESYSTEM = "hugetlbfs"
TRANSPARENT = "transparent_hugepage"

# A command of the service: a count or a policy, and the sysfs file that receives it. Other lines are not preserved.
COMMAND_LINE = re.compile(
    r"ExecStart=-/bin/sh -c 'echo (?:\d+|always|madvise|never) >"
    r"(/sys/(?:kernel/mm/hugepages/|devices/system/node/node\d+/hugepages/)(hugepages-\d+kB)/nr_hugepages"
    rf"|/sys/kernel/mm/({TRANSPARENT})/enabled)'"
)


class Mount(NamedTuple):
    """The mount of one page size: its unit file, and its line in /proc/mounts ("" if none).

    `text` is all of /proc/mounts, which is read only if the mount will change.
    """

    size: Size
    unit: UnitFile
    line: str = ""
    text: str = ""
    by_site: bool = False  # the site mounts these pages itself, perhaps with an owner and a mode
    libvirt: str = ""  # its running daemon; read only if the pages are about to be mounted


def mount_point(size: Size) -> str:
    """Return a path such as /dev/hugepages1G."""
    return f"/dev/hugepages{size.short}"


def mount_unit(size: Size) -> str:
    """Return the name that systemd requires for the mount point's unit."""
    return f"dev-hugepages{size.short}.mount"


def mounts_pages(line: str, size: Size) -> bool:
    """Return whether a line of /proc/mounts is a hugetlbfs with pages of this size."""
    fields = line.split(" ")
    return bool(line) and fields[2] == FILESYSTEM and _shown_option(size) in fields[3].split(",")


def _shown_option(size: Size) -> str:
    """Return the mount option as the kernel prints it, which is in MiB even for 1 GiB."""
    return f"pagesize={size.kib >> 10}M"


def _mounted(observed: Mount) -> tuple[Effect, ...]:
    line = f"{FILESYSTEM} {mount_point(observed.size)} {FILESYSTEM} rw,relatime,{_shown_option(observed.size)} 0 0\n"
    return (Effect("file", MOUNTS, observed.text + line),)


def _render_mount(size: Size) -> str:
    return f"""\
{HEADER}[Unit]
Description=Huge pages of {size.words}
DefaultDependencies=no
Before=sysinit.target

[Mount]
What={FILESYSTEM}
Where={mount_point(size)}
Type={FILESYSTEM}
Options=pagesize={size.short}

[Install]
WantedBy={WANTED_BY}
"""


def service_commands(wanted: Wanted, policy: str, observed: File | None) -> tuple[str, ...]:
    """Return the service's commands, larger pages first. A setting that is not managed keeps its commands.

    A size without pages needs no command. A node's 0 is written if other nodes have pages, because the kernel
    spreads a boot reservation over all nodes.
    """
    existing = _parse_commands(observed.text if observed is not None and observed.regular else "")
    commands: list[str] = []
    for size in SIZES:
        by_node = wanted.get(size)
        if by_node is None:
            commands += existing.get(size.folder, ())
        elif any(by_node.values()):
            commands += [_echo(str(count), page_pools.count_file(size, node)) for node, count in by_node.items()]
    if policy:
        commands.append(_echo(policy, f"/sys/kernel/mm/{TRANSPARENT}/enabled"))
    else:
        commands += existing.get(TRANSPARENT, ())
    return tuple(commands)


def _echo(value: str, path: str) -> str:
    """Return a command whose failure does not stop the following ones."""
    return f"ExecStart=-/bin/sh -c 'echo {value} >{path}'"


def _parse_commands(text: str) -> dict[str, list[str]]:
    """Return the commands in the service's text, by the setting that they write."""
    commands: dict[str, list[str]] = {}
    for line in text.splitlines():
        match = COMMAND_LINE.fullmatch(line)
        if match:
            commands.setdefault(match.group(2) or match.group(3), []).append(line)
    return commands


def render_service(commands: tuple[str, ...]) -> str:
    """Return the unit file. The service runs before anything can take the memory, and after vm.nr_hugepages is set."""
    return HEADER + "\n".join(
        (
            "[Unit]",
            "Description=Pools of huge pages",
            "DefaultDependencies=no",
            "After=systemd-modules-load.service systemd-sysctl.service",
            f"Before={WANTED_BY}",
            "",
            "[Service]",
            "Type=oneshot",
            *commands,
            "",
            "[Install]",
            f"WantedBy={WANTED_BY}",
            "",
        )
    )


def plan_service(builder: PlanBuilder, unit: UnitFile, commands: tuple[str, ...]) -> bool:
    """Plan the service, or its removal if it has no commands. Return whether a daemon-reload is needed."""
    text = render_service(commands) if commands else ""
    if unit.is_kept(text) if text else _is_absent(unit):
        return False

    return systemd.ensure_unit(builder, unit, text) if text else systemd.remove_unit(builder, unit)


def _is_absent(unit: UnitFile) -> bool:
    return unit.file is None and not unit.enabled


def plan_mount(builder: PlanBuilder, observed: Mount, wanted: bool, in_use: bool) -> bool:
    """Plan the mount unit, or its removal if no pages are wanted. Return whether a daemon-reload is needed.

    A mount whose pages are in use stays until a pass finds them released.
    """
    if observed.by_site:
        return False
    unit = observed.unit
    text = _render_mount(observed.size)
    if unit.is_kept(text) if wanted else _is_absent(unit):
        return False

    if wanted:
        return systemd.ensure_unit(builder, unit, text)
    is_managed = unit.file is not None and unit.file.text.startswith(HEADER)
    if in_use or not (is_managed or unit.file is None):
        return False
    if is_managed and mounts_pages(observed.line, observed.size):
        rest = "".join(f"{line}\n" for line in observed.text.splitlines() if line != observed.line)
        builder.add(systemd.control("stop", unit.name, effects=(Effect("file", MOUNTS, rest),)))
    return systemd.remove_unit(builder, unit)


def start_mount(builder: PlanBuilder, observed: Mount) -> None:
    """Start the mount unit if nothing is mounted."""
    if not _check_mount_point(builder, observed):
        return
    step = systemd.control("start", observed.unit.name, effects=_mounted(observed))
    if observed.libvirt:
        step = step._replace(
            warning=f"libvirt finds {mount_point(observed.size)} only when it starts. Run systemctl restart "
            f"{observed.libvirt}, which stops no guest."
        )
    builder.add(step)


def mount_without_systemd(builder: PlanBuilder, observed: Mount) -> None:
    """Mount the pages directly. This has to be repeated after every boot."""
    if not _check_mount_point(builder, observed):
        return
    size = observed.size
    point = mount_point(observed.size)
    builder.add(run(("mkdir", "-p", point), f"Create directory {point} if it is missing"))
    argv = ("mount", "-t", FILESYSTEM, "-o", f"pagesize={size.short}", FILESYSTEM, point)
    builder.add(run(argv, f"Mount the {size.words} pages at {point}", effects=_mounted(observed)))


def _check_mount_point(builder: PlanBuilder, observed: Mount) -> bool:
    """Return whether nothing is mounted at the mount point. Wait if another filesystem is."""
    if observed.line and not mounts_pages(observed.line, observed.size):
        builder.wait(
            "NotReady",
            f"hugepages: {mount_point(observed.size)} is mounted, but not with {observed.size.words} pages "
            f"({observed.line}). Unmount it.",
            in_spec="failed",
        )
    return not observed.line
