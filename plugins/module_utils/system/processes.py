# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The one reader of the process table, and of each process's name, command, state and cgroup.

A process may end at any time, and then has the empty value of each query. /proc/PID/stat is described in proc(5).
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import suppress
from typing import NamedTuple, Union

from ..engine.host import Host
from ..errors import Unreadable

Pid = Union[int, str]  # or "self", or "PID/task/TID" for a thread
TICKS = 100  # in a second
DELETED_SUFFIX = " (deleted)"  # the kernel appends this to the path of an unlinked file
UNNAMED_POD = "(unnamed)"


class Stat(NamedTuple):
    """The fields of /proc/PID/stat, with times in ticks."""

    state: str = ""
    parent: int = 0
    session_id: int = 0
    cpu_time: int = 0  # with that of the children that it has waited for
    started: int = 0  # since the boot

    @property
    def is_running(self) -> bool:
        """Whether it is on a CPU, or waits for one."""
        return self.state == "R"


class Identity(NamedTuple):
    """The fields of /proc/PID/status."""

    uids: tuple[str, ...] = ()  # the real one first
    is_in_namespace: bool = False  # of PIDs
    is_zombie: bool = False

    @property
    def is_of_user(self) -> bool:
        """Whether another account than root runs it. Any user can choose a program's name."""
        return any(uid != "0" for uid in self.uids)


class Cgroup(NamedTuple):
    """Where a process runs, by the text of /proc/PID/cgroup in either version. Each name is "" if it has none."""

    text: str = ""

    @property
    def units(self) -> list[str]:
        """The names on its paths, from the root down."""
        return re.split(r"[/\n]", self.text)

    @property
    def service(self) -> str:
        """The system's service. For the programs of a user's systemd, that is user@UID.service."""
        return self._find(r"(?m):/(?:[^/\n]+\.slice/)+([^/\n]+\.service)(?:/|$)")

    @property
    def scope(self) -> str:
        """The scope that it is directly in, of the system or of a user."""
        return self._find(r"(?m)\.slice/([^/\n]+\.scope)$")

    @property
    def container(self) -> str:
        """The short ID of its container."""
        return self._find(r"\b([0-9a-f]{12})[0-9a-f]{52}\b")

    @property
    def pod(self) -> str:
        """Its pod's UID: the cgroup is "pod<uid>", or "kubepods-burstable-pod<uid with _>.slice" under systemd."""
        if "kubepods" not in self.text:
            return ""
        return (
            self._find(r"(?m)/(?:[^/]*-)?pod([0-9a-f][0-9a-f_-]*)(?:\.slice)?(?:/|$)").replace("_", "-") or UNNAMED_POD
        )

    @property
    def is_of_slurm(self) -> bool:
        """Whether it runs, or ran, in one of Slurm's jobs."""
        return bool(self._find(r"(slurmstepd\.scope/|/slurm[^/\n]*/uid_\d+/job_\d+|/slurmd\.service)"))

    @property
    def user(self) -> str:
        """The UID in whose slice it runs, unless that is root's."""
        return self._find(r"/user-([1-9]\d*)\.slice")

    @property
    def manager(self) -> str:
        """The UID under whose systemd it runs."""
        return self._find(r"/user@(\d+)\.service/")

    @property
    def user_service(self) -> str:
        return self._find(r"/user@\d+\.service/(?:[^/\n]+\.slice/)*([^/\n]+\.service)")

    @property
    def login(self) -> str:
        """The path of its login, terminal or systemd-run --user, from the UID on."""
        names = r"session-c?\d+|(?:tmux-spawn|vte-spawn|run)-[-\w]+"
        return self._find(rf"/user-(\d+\.slice/(?:.*/)?(?:{names}))\.(?:scope|service)")

    def _find(self, pattern: str) -> str:
        match = re.search(pattern, self.text)
        return match[1] if match else ""


def list_pids(host: Host) -> list[int]:
    """Return the IDs of all processes, in ascending order."""
    return sorted(int(name) for name in host.names("/proc") if name.isdecimal())


def find_named(host: Host, pattern: str) -> Iterator[tuple[int, str]]:
    """Yield the ID and the name of each process whose whole `read_name` matches."""
    matches = re.compile(pattern).fullmatch
    for pid in list_pids(host):
        if matches(name := read_name(host, pid)):
            yield pid, name


def read_name(host: Host, pid: Pid) -> str:
    """Return the kernel's name of a process, which has at most 15 characters."""
    return (host.read(f"/proc/{pid}/comm") or "").strip()


def read_executable(host: Host, pid: Pid) -> str:
    """Return the base name of a process's file, or "" for a kernel thread. Only root may see that of other users."""
    return (host.link(f"/proc/{pid}/exe") or "").removesuffix(DELETED_SUFFIX).rpartition("/")[2]


def program_name(host: Host, pid: Pid) -> str:
    """Return the name of a process's file, or else the kernel's name."""
    with suppress(Unreadable):
        if name := read_executable(host, pid):
            return name
    return read_name(host, pid) or "exited"


def read_command(host: Host, pid: Pid) -> str:
    """Return the command line, in which each argument ends with a NUL. It may have secrets."""
    return host.read(f"/proc/{pid}/cmdline") or ""


def read_cgroup(host: Host, pid: Pid) -> Cgroup:
    return Cgroup(host.read(f"/proc/{pid}/cgroup") or "")


def read_stat(host: Host, pid: Pid) -> Stat:
    """The second field is the name in parentheses, which can contain any character."""
    fields = (host.read(f"/proc/{pid}/stat") or "").rpartition(")")[2].split()
    try:
        return Stat(fields[0], int(fields[1]), int(fields[3]), sum(map(int, fields[11:15])), int(fields[19]))
    except (IndexError, ValueError):
        return Stat()


def read_status(host: Host, pid: Pid) -> dict[str, list[str]]:
    """Return the words of each line of /proc/PID/status."""
    lines = (line.partition(":") for line in (host.read(f"/proc/{pid}/status") or "").splitlines())
    return {key: value.split() for key, _colon, value in lines}


def read_identity(host: Host, pid: Pid) -> Identity:
    status = read_status(host, pid)
    return Identity(
        tuple(status.get("Uid", ())), len(status.get("NSpid", ())) > 1, status.get("State", [])[:1] == ["Z"]
    )


def read_io(host: Host, pid: Pid) -> dict[str, int]:
    """Return a process's counts of bytes, with those of the children that it has waited for.

    rchar and wchar grow when a call returns, and read_bytes and write_bytes as a disk is used, even by a long call.
    """
    with suppress(Unreadable):  # only root may read those of other users
        counts = re.findall(r"(?m)^([rw]char|read_bytes|write_bytes): (\d+)", host.read(f"/proc/{pid}/io") or "")
        return {name: int(count) for name, count in counts}
    return {}


def read_start(host: Host, pid: Pid) -> int | None:
    """Return the Unix time at which the process started, or None if that is unknown."""
    boot = re.search(r"(?m)^btime (\d+)", host.read("/proc/stat") or "")
    started = read_stat(host, pid).started
    return int(boot[1]) + int(started / TICKS) if boot and started else None


def read_age(host: Host, pid: Pid) -> float:
    """Return the seconds since the process started, or 0 if that is unknown."""
    uptime = host.uptime()
    started = read_stat(host, pid).started
    return max(uptime - started / TICKS, 0) if uptime and started else 0
