# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find how slurmd is started, and the processes of Slurm on this host, without asking Slurm."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import contextmanager
from typing import NamedTuple

from ...engine.host import Host
from ...errors import NotKnownYet, StepFailed, Unreadable
from ..processes import list_pids, read_cgroup, read_command, read_identity, read_name
from ..systemd.model import SYSTEMD_RUN_DIR, launch_query
from ..systemd.probe import has_unit

SERVICE = "slurmd.service"
QUERY = launch_query(SERVICE)
PACKAGED_CONF = "/etc/slurm/slurm.conf"
CACHE = "/run/slurm/conf"  # a configless slurmd links this to the files that it has fetched
CACHED_CONF = f"{CACHE}/slurm.conf"


class Daemon(NamedTuple):
    """The settings of slurmd.service. Only root can set them, unlike the name and environment of just any process."""

    prefix: str = ""  # of the installation, such as /opt/slurm
    conf: str = ""  # slurm.conf, if an option or SLURM_CONF names it
    has_conf_server: bool = False  # it has --conf-server, and ignores local files
    runs: bool = False


class Processes(NamedTuple):
    """Whether a slurmd runs, however it was started, and the IDs of the jobs that have steps here."""

    has_slurmd: bool
    jobs: tuple[str, ...]


def read_daemon(host: Host) -> Daemon:
    """Read the running slurmd's settings, and those of its next start. Raises StepFailed if systemd does not answer."""
    if not (has_unit(host, SERVICE) and host.exists(SYSTEMD_RUN_DIR)):
        return Daemon()
    answer = host.ask(QUERY)
    if answer.rc:
        raise StepFailed(f"{' '.join(QUERY)} exited with {answer.rc}. Check that systemd is responding.")

    def values(name: str) -> list[str]:
        return re.findall(rf"(?m)^{name}=(.*)", answer.out)

    pairs = re.findall(r'"([^"]*)"|(\S+)', " ".join(values("Environment")))
    variables = dict("".join(pair).partition("=")[::2] for pair in pairs)
    for line in values("EnvironmentFiles"):
        text = _read(host, line.rpartition(" (")[0]).replace("\\\n", "")
        variables.update((name, it.strip("\"' \t")) for name, it in re.findall(r"(?m)^[ \t]*(\w+)[ \t]*=(.*)", text))
    command = re.sub(r"\$\{?(\w+)\}?", lambda it: variables.get(it[1], ""), " ".join(values("ExecStart")))
    pid = "".join(values("MainPID")).lstrip("0")
    if pid:  # a wrapper script may have added options and variables
        with _unless_denied(host):
            command = " ".join((*read_command(host, pid).split("\0"), command))
        variables.update(re.findall(r"(?:^|\0)(SLURM_CONF\w*)=([^\0]*)", _read(host, f"/proc/{pid}/environ")))
    prefix = re.search(r"(/[^\s=]*)/sbin/slurmd\b", command)
    option = re.search(r"slurmd\b[^;]*? -[bcDMsv]*f *(/\S+)", command)
    return Daemon(
        prefix[1] if prefix else "",
        option[1] if option else variables.get("SLURM_CONF", ""),
        " --conf-s" in command or bool(variables.get("SLURM_CONF_SERVER")),
        bool(pid),
    )


def find_conf(host: Host, daemon: Daemon) -> str:
    """Return the path of slurmd's slurm.conf, which is CACHED_CONF if it is configless, or "" if it is not found."""
    if daemon.has_conf_server or (daemon.runs and host.link(CACHE)):
        return CACHED_CONF
    # The default path is compiled in, and no program of Slurm prints it.
    default = PACKAGED_CONF if daemon.prefix in ("", "/usr") else f"{daemon.prefix}/etc/slurm.conf"
    return daemon.conf or (default if host.exists(default) else "")


@contextmanager
def _unless_denied(host: Host) -> Iterator[None]:
    """An account that gathers facts without root does without root's files."""
    try:
        yield
    except (Unreadable, NotKnownYet):
        if host.uid() == 0:
            raise


def _read(host: Host, path: str) -> str:
    text = None
    with _unless_denied(host):
        text = host.read(path)
    return text or ""


def read_processes(host: Host) -> Processes:
    """Job steps outlive slurmd. A slurmd in a pod does not count, because it is drained as a pod."""
    has_slurmd = False
    jobs = set()
    for pid in list_pids(host):
        with _unless_denied(host):
            name = re.fullmatch(r"slurm(step)?d(-wlm)?", read_name(host, pid))
            if not name or read_cgroup(host, pid).pod or read_identity(host, pid).is_of_user:
                continue
            title = read_command(host, pid)
            has_slurmd |= bool(title and not name[1])
            # "slurmstepd infinity" is no job: it keeps Slurm's scope alive under cgroup v2.
            jobs.update(re.findall(r"^slurmstepd\S*: \[(\w+)\.", title))
    return Processes(has_slurmd, tuple(sorted(jobs)))
