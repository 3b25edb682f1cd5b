# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The mounts that workloads need: those that a reboot would lose, and those that it has lost."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from contextlib import suppress

from ...engine.host import Host
from ...errors import BcdError, Unreadable
from ...formats.mountinfo import Mount, parse_mountinfo
from ...formats.text import unescape_octal
from ...system.docker import PACKAGE, Container, read_bound_paths, read_data_root
from ...system.maintenance.abilities import lost_mounts, to_abilities
from ...system.maintenance.paused import CONTAINER, MOUNT, SERVICE, Entry, Work
from ...system.maintenance.unverified import saved_baseline
from ...system.mounts import is_mounted, is_within, read_boot_mounts, read_manual_mounts, resolve_links
from ...system.systemd.boot import starts_at_boot
from ...system.systemd.model import SYSTEMD_RUN_DIR
from ...tenants.origins import LAUNCHERS
from . import containers
from .model import read_processes
from .mounters import is_mounted_by_boot

IN_POD = " in a pod"


def find_manual_mounts(host: Host) -> dict[str, list[str]]:
    """Return the workloads that use each mount point which fstab and the units lack. Raises BcdError."""
    points = sorted(read_manual_mounts(host))
    if not points:
        return {}
    of_docker = resolve_links(host, [read_data_root(host, PACKAGE)])
    points = [it for it in points if it in of_docker or not any(is_within(it, root) for root in of_docker)]
    running = [container for container in containers.running_containers(host) if not container.scheduler]
    paths = {it.name: _paths_of(host, it) | (of_docker if it.installation == PACKAGE else set()) for it in running}
    paths |= _paths_of_services(host, points) | _points_of_pods(host, points)
    users = {point: sorted(name for name in paths if _overlap(paths[name], [point])) for point in points}
    return {point: names for point, names in users.items() if names}


def _paths_of_services(host: Host, points: Collection[str]) -> dict[str, set[str]]:
    """Return the open files and working folders on these mounts, for each service that a boot starts."""
    paths: dict[str, set[str]] = {}
    for process in read_processes(host) if points and host.exists(SYSTEMD_RUN_DIR) else ():
        if process.container or process.pod or not process.service or LAUNCHERS.match(process.service):
            continue
        opened = (*host.links_in(f"/proc/{process.pid}/fd"), host.link(f"/proc/{process.pid}/cwd") or "")
        if used := {path for path in opened if any(is_within(path, point) for point in points)}:
            paths.setdefault(process.service, set()).update(used)
    return {name: paths[name] for name in sorted(paths) if starts_at_boot(host, name)}


def _points_of_pods(host: Host, points: Collection[str]) -> dict[str, set[str]]:
    """Return those of these mounts from which a pod has a volume, by its program."""
    of_host = {unescape_octal(point): mount for point, mount in _read_mounts(host, "self").items()}
    used: dict[str, set[str]] = {}
    for process in read_processes(host):
        mounts = _read_mounts(host, str(process.pid)).values() if process.pod else ()
        if "/" in of_host and any(mount.source == of_host["/"].source for mount in mounts):
            continue  # a monitor binds the whole host, and needs no disk
        for point in of_host.keys() & points:
            disk = of_host[point]
            if any(mount.device == disk.device and is_within(mount.root, disk.root) for mount in mounts):
                used.setdefault(f"{process.program}{IN_POD}", set()).add(point)
    return used


def _read_mounts(host: Host, process: str) -> dict[str, Mount]:
    with suppress(Unreadable):  # the process is exiting
        return parse_mountinfo(host.read(f"/proc/{process}/mountinfo"))
    return {}


def mounts_lost_by_reboot(host: Host) -> list[Work]:
    """Return those that no boot mounts, also if their users have stopped since the baseline. Raises BcdError."""
    earlier = saved_baseline(host).get("manual_mounts", {})
    found = find_manual_mounts(host) | {point: names for point, names in earlier.items() if is_mounted(host, point)}
    lost = []
    for point, names in found.items():
        if is_mounted_by_boot(host, point):
            continue
        why = f"which fstab does not mount, for {_describe_users(names)}"
        lost.append(Work(f"{MOUNT} {point}", pids=[], outlasts_pause=True, why=why))
    return lost


def _describe_users(names: Sequence[str]) -> str:
    services = [name for name in names if name.endswith(".service")]
    pods = [name for name in names if name.endswith(IN_POD)]
    groups = {CONTAINER: [name for name in names if name not in (*services, *pods)], SERVICE: services}
    named = [f"{kind}{'s' if it[1:] else ''} {', '.join(it)}" for kind, it in groups.items() if it]
    return " and ".join((*named, *pods))


def read_needed_mounts(host: Host) -> dict[str, bool]:
    """Return whether each mount point of the boot and of the workloads is mounted. Raises StepFailed."""
    points = set(saved_baseline(host).get("manual_mounts", ()))
    with suppress(BcdError):  # a runtime may be down, which says nothing about the other mounts
        points.update(find_manual_mounts(host))
    return {point: is_mounted(host, point) for point in sorted(points)} | read_boot_mounts(host)


def find_lost_mounts(host: Host) -> list[str]:
    """Return the mount points of the baseline that are not mounted."""
    with suppress(BcdError):  # the verification reports what is unreadable
        return lost_mounts(to_abilities(saved_baseline(host)["abilities"]), read_needed_mounts(host))
    return []


def find_blocked(host: Host, entries: Sequence[Entry]) -> dict[Entry, str]:
    """Return an error for each workload that could start on an empty mount point, and write its data there.

    The paths of a service are unknown. So are those of a missing container, whose own files may be on that mount.
    """
    lost = find_lost_mounts(host)
    if not lost:
        return {}
    points = resolve_links(host, lost)
    found = containers.find_all(host, [entry for entry in entries if entry.kind != SERVICE])
    binding = [entry for entry, container in found.items() if _overlap(_paths_of(host, container), points)]
    running = [entry for entry in binding if found[entry].is_running]  # by their restart policy
    stopped = [entry for entry in entries if entry not in found or (entry in binding and entry not in running)]
    networks = {name for entry in stopped for name in (entry.name, entry.id)} - {""}
    stopped += [entry for entry, container in found.items() if container.joins in networks]
    missing = ", ".join(lost)
    return {
        **dict.fromkeys(stopped, f"Still stopped for lack of {missing}: {_names(stopped)}."),
        **dict.fromkeys(running, f"Running without {missing}: {_names(running)}. Restart each after you mount it."),
    }


def _names(entries: Sequence[Entry]) -> str:
    return ", ".join(dict.fromkeys(entry.title for entry in entries))


def _paths_of(host: Host, container: Container) -> set[str]:
    return resolve_links(host, read_bound_paths(host, container)) - {"/"}  # a monitor binds it, and needs no disk


def _overlap(paths: Collection[str], points: Collection[str]) -> bool:
    """A bind includes the mounts below its folder."""
    return any(is_within(path, point) or is_within(point, path) for path in paths for point in points)
