# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find Slurm's clients, and read the host's node and its jobs from slurmctld."""

from __future__ import annotations

import posixpath
import re
from typing import NamedTuple

from ...engine.host import Host
from ...engine.observations import Answer
from ...errors import Hung, StepFailed, sentence
from ..processes import TICKS, read_stat
from ..systemd.model import active_query
from ..systemd.probe import has_unit
from .daemon import CACHED_CONF, SERVICE, read_daemon, read_processes
from .model import SlurmNode, parse_node

PING_TIMEOUT = 15.0  # seconds

NO_CONFIGURATION = "Could not establish a configuration source"
CHECK_CONTROLLER = "Check slurmctld, munge and the network with scontrol ping on this host."


class Clients(NamedTuple):
    """Builds the command lines of Slurm's clients.

    `directory` is empty if they are on the PATH, and `conf` if they find slurmd's slurm.conf by themselves.
    """

    directory: str = ""
    conf: str = ""

    def scontrol(self, *arguments: str) -> tuple[str, ...]:
        return self._command("scontrol", arguments)

    def show_node(self, name: str) -> tuple[str, ...]:
        return self._command("scontrol", ("--all", "show", "node", name), "SLURM_TIME_FORMAT=%s")

    def show_nodes(self) -> tuple[str, ...]:
        return self._command("scontrol", ("--all", "show", "nodes"), "SLURM_TIME_FORMAT=%s")

    def list_jobs(self, name: str) -> tuple[str, ...]:
        return self._command("squeue", ("--all", "--noheader", f"--nodelist={name}", "--format=%A"))

    def list_starts(self, name: str) -> tuple[str, ...]:
        arguments = ("--all", "--noheader", f"--nodelist={name}", "--format=%S")
        return self._command("squeue", arguments, "SLURM_TIME_FORMAT=%s")

    def _command(self, program: str, arguments: tuple[str, ...], *variables: str) -> tuple[str, ...]:
        variables += (f"SLURM_CONF={self.conf}",) if self.conf else ()
        return (*(("env", *variables) if variables else ()), posixpath.join(self.directory, program), *arguments)


def has_slurmd(host: Host) -> bool:
    """Return whether slurmd is installed, or it or one of its jobs runs from wherever it is installed."""
    return has_unit(host, SERVICE) or bool(host.which("slurmd")) or any(read_processes(host))


def find_clients(host: Host) -> Clients | None:
    """Return the clients, or None without running anything if the host has no slurmd.

    Raises StepFailed if slurmd or a job runs without them, because the jobs would go unnoticed.
    """
    if not has_slurmd(host):
        return None
    daemon = read_daemon(host)
    # Clients prefer a leftover slurm.conf to the cache, and it may name another controller.
    conf = CACHED_CONF if daemon.has_conf_server and host.exists(CACHED_CONF) else daemon.conf
    if daemon.prefix not in ("", "/usr") and host.which(f"{daemon.prefix}/bin/scontrol"):
        return Clients(f"{daemon.prefix}/bin", conf)
    if host.which("scontrol"):
        return Clients("", conf)
    _require_no_slurmd(host, "scontrol is not installed. Install Slurm's clients, or link them into /usr/local/bin.")
    return None


def read_node(host: Host, clients: Clients | None) -> SlurmNode | None:
    """Return the host's node with its jobs, or None if it is no Slurm node. Raises StepFailed if that is unknown."""
    if clients is None or not _ping(host, clients):
        return None
    name = _node_name(host, clients)
    if name is None:
        _require_no_slurmd(host, "slurmctld has no node for it. Set the node's NodeHostname to this host's name.")
        return None
    node = parse_node(_query(host, clients.show_node(name)))
    jobs = set(_query(host, clients.list_jobs(name)).split())
    if {"DOWN", "NOT_RESPONDING"}.intersection(node.state):  # slurmctld does not know what still runs here
        jobs.update(read_processes(host).jobs)
    return node._replace(jobs=tuple(sorted(jobs, key=lambda it: it.zfill(10))))


def read_nodes(host: Host, clients: Clients) -> list[SlurmNode]:
    """Return all nodes of the cluster, without their jobs. Raises StepFailed."""
    listing = _query(host, clients.show_nodes())
    return [parse_node(text) for text in re.split(r"^(?=NodeName=)", listing, flags=re.MULTILINE) if text.strip()]


def has_inherited_jobs(host: Host, clients: Clients, node: SlurmNode) -> bool:
    """Return whether a job may have been started by an earlier slurmd. Jobs outlive it, and keep their devices."""
    if not node.busy:
        return False
    starts = _query(host, clients.list_starts(node.name)).split()
    later = [start for start in starts if start.isdecimal() and int(start) > node.slurmd_started]
    return len(later) < max(len(starts), len(node.jobs), 1)


def slurm_facts(host: Host) -> dict[str, object]:
    """Return the facts of the host's node, or {} if it has none."""
    node = read_node(host, find_clients(host))
    return node.facts() if node else {}


def boot_time(host: Host) -> int:
    """Return the Unix time at which PID 1 started, which is also right in a container, or 0 if it is unknown."""
    kernel = re.search(r"^btime (\d+)$", host.read("/proc/stat") or "", re.MULTILINE)
    init = read_stat(host, 1)
    return int(kernel[1]) + init.started // TICKS if kernel and init.state else 0


def is_controller_down(host: Host) -> bool:
    """Return whether a ping shows that no slurmctld answers. Without scontrol or slurm.conf, it shows nothing."""
    try:
        states = _controller_states(host).values()
    except Hung:
        return True
    return "DOWN" in states and "UP" not in states


def is_named_controller(host: Host) -> bool:
    """Return whether a ping lists this host as a controller. slurm.conf names one by its short host name."""
    name = (host.read("/proc/sys/kernel/hostname") or "").strip()
    try:
        return not {name, name.partition(".")[0]}.isdisjoint(_controller_states(host))
    except Hung:
        return False


def _controller_states(host: Host) -> dict[str, str]:
    if not host.which("scontrol"):
        return {}
    return dict(re.findall(r"(\S+) is (UP|DOWN)", host.ask(Clients().scontrol("ping"), PING_TIMEOUT).out))


def _ping(host: Host, clients: Clients) -> bool:
    """Return false if Slurm is not configured. Unlike other requests, a ping is not retried, so it fails quickly."""
    try:
        answer = host.ask(clients.scontrol("ping"), PING_TIMEOUT)
    except Hung:
        raise StepFailed(f"slurmctld did not respond within {PING_TIMEOUT:g} seconds. {CHECK_CONTROLLER}") from None
    if NO_CONFIGURATION in answer.err:
        _require_no_slurmd(host, f"scontrol finds no slurm.conf. Set SLURM_CONF for {SERVICE}.")
        return False
    if not re.search(r" is UP$", answer.out, re.MULTILINE):
        raise StepFailed(f"Cannot reach slurmctld: {_output(answer)} {CHECK_CONTROLLER}")
    return True


def _node_name(host: Host, clients: Clients) -> str | None:
    """Return the name that slurm.conf gives this host, or else that of a dynamic node with its host name."""
    names = _query(host, clients.scontrol("show", "aliases")).split()
    if not names:
        own = (host.read("/proc/sys/kernel/hostname") or "").strip().partition(".")[0]
        listing = _query(host, clients.scontrol("--all", "--oneliner", "show", "nodes"))
        nodes = re.findall(r"^NodeName=(\S+) .*?\bNodeHostName=([^\s.]+)", listing, re.MULTILINE)
        names = [name for name, hostname in nodes if own in (name, hostname)]
    if len(names) > 1:
        raise StepFailed(
            f"This host has several Slurm nodes ({', '.join(names)}), which is unsupported. Drain them with scontrol.",
            retryable=False,
        )
    return names[0] if names else None


def _require_no_slurmd(host: Host, problem: str) -> None:
    running = read_processes(host)
    if running.has_slurmd or host.ask(active_query(SERVICE)).out.strip() in ("active", "activating", "reloading"):
        raise StepFailed(f"slurmd runs on this host, but {problem}")
    if running.jobs:
        raise StepFailed(f"Slurm jobs run on this host ({', '.join(running.jobs[:10])}), but {problem}")


def _query(host: Host, argv: tuple[str, ...]) -> str:
    answer = host.ask(argv)
    if answer.rc:
        raise StepFailed(f"{' '.join(argv)} exited with {answer.rc}: {_output(answer)} {CHECK_CONTROLLER}")
    return answer.out


def _output(answer: Answer) -> str:
    """Return the first lines of a client's output, without the banner of a failed ping."""
    lines = [line.strip() for line in f"{answer.out}\n{answer.err}".splitlines() if line.strip() and line[0] != "*"]
    return " ".join(map(sentence, lines[:3])) or "no output."
