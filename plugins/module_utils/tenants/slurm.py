# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Slurm as a tenant: the GPUs that slurm_gres gave it, and its jobs, whoever configured the node."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterable, Iterator

from ..engine.host import Host
from ..errors import StepFailed
from ..formats.text import join_first
from ..nvidia.claims import SLURM, read_slurm_claim
from ..system.slurm.conf import conf_lines, conf_modified, in_hostlist
from ..system.slurm.daemon import SERVICE, find_conf, read_daemon
from ..system.slurm.model import SlurmNode
from ..system.slurm.probe import Clients, boot_time, find_clients, has_inherited_jobs, read_node
from ..system.systemd.boot import starts_at_boot
from ..system.systemd.probe import has_unit, is_active
from .model import NO_JOB, Kind, Tenant, unreadable
from .survey import Survey
from .table import BINDS, HANDOVERS, Action
from .waivers import Waivers

TAKE_FOR_GOOD = (*BINDS, Action.MOVE_TO_VFIO)  # slurmd does not start while gres.conf names a missing device
JOBS = "Slurm's jobs"
RESERVED = "Slurm has it in gres.conf (take it back with slurm_gres)"
IN_SERVICE = "Slurm can run jobs on it until its node is drained and idle"
SITE = "the site's gres.conf may let Slurm start jobs on the GPU"
DRAIN = "unless the node is drained"
REMOVE = (
    "drain the node and wait for its jobs, list only the other GPUs there, with AutoDetect=off, lower the node's "
    "Gres=, restart slurmctld, restart slurmd, and resume the node"
)
# With cgroup v2, with v1, and without a cgroup plugin

GPU_FILES = re.compile(r"/dev/nvidia[^/]*(?:,/dev/nvidia(?:[^/]|-caps/)*)*")


def reservation(survey: Survey) -> Iterator[Tenant]:
    """Yield Slurm's reservation. It lasts while the node is idle or drained: only slurm_gres takes a GPU back."""
    for claim in read_slurm_claim(survey.host):
        devices = None if claim.error else claim.devices
        yield Tenant(Kind.SLURM, SLURM, devices, claim.error.removesuffix(".") or RESERVED, bool(claim.error))


def jobs(survey: Survey) -> Iterator[Tenant]:
    """Yield the node's jobs, and the GPUs on which a Slurm that the site has configured may start some."""
    host = survey.host
    if reserved := next(reservation(survey), None):
        yield from _jobs_on_reservation(host, reserved)
        return
    if not survey.gpus or _is_waived(survey):
        return
    if _runs_slurm(survey):
        yield from _site_jobs(survey)
    elif survey.action in TAKE_FOR_GOOD and starts_at_boot(host, SERVICE) and _gres_conf(host):
        yield from _site_reservation(survey, _listed_gpus(survey, _gres_conf(host), ""))


def _jobs_on_reservation(host: Host, reserved: Tenant) -> Iterator[Tenant]:
    """A job can start on a reserved GPU at any moment, so an idle node in service counts too."""
    try:
        node = read_node(host, find_clients(host))
    except StepFailed as error:
        yield unreadable(Kind.SLURM_JOB, JOBS, error.message, reserved.devices)
        return
    if node and (node.busy or not node.drained_by):
        yield Tenant(Kind.SLURM_JOB, _job_names(node), reserved.devices, IN_SERVICE)


def _site_jobs(survey: Survey) -> Iterator[Tenant]:
    """Yield the jobs of a node whose gres.conf the site wrote, or its GPUs while it is idle."""
    host = survey.host
    try:
        clients = find_clients(host)
        node = read_node(host, clients)
        if node is None:
            return
        is_outdated = clients is not None and _has_outdated_jobs(host, clients, node)
    except StepFailed as error:
        yield unreadable(Kind.SLURM_JOB, JOBS, error.message, _listed_gpus(survey, _gres_conf(host), "") or None)
        return
    if is_outdated:
        devices = None
    elif re.search(r"(?:^|,)gpu\b", node.gres):
        devices = _loaded_gpus(survey, node)
    else:
        return
    if node.busy:
        names = _job_names(node)
        yield Tenant(Kind.SLURM_JOB, names, devices, f"Slurm runs {names}, which may have it")
    elif not node.drained_by or survey.action in (None, *TAKE_FOR_GOOD):  # a drain lets the site change its GPUs
        yield from _site_reservation(survey, devices)


def _site_reservation(survey: Survey, devices: tuple[str, ...] | None) -> Iterator[Tenant]:
    if devices != ():
        advice = REMOVE if survey.action in TAKE_FOR_GOOD else DRAIN
        yield Tenant(Kind.SITE_SLURM, SLURM, devices, f"{SITE} ({advice})")


def _is_waived(survey: Survey) -> bool:
    """Return whether a rollout that was told to leave Slurm alone is changing the host. That gives no GPU away."""
    return survey.action is not None and survey.action not in HANDOVERS and Waivers.SLURM in survey.waivers


def _runs_slurm(survey: Survey) -> bool:
    is_up = has_unit(survey.host, SERVICE) and is_active(survey.host, SERVICE)
    return is_up or bool(survey.with_program(r"slurmd([-.].*)?|slurmstepd.*"))


def _job_names(node: SlurmNode) -> str:
    if not node.jobs:
        return "hidden jobs" if node.busy else NO_JOB
    noun = "jobs" if len(node.jobs) > 1 else "job"
    return f"{noun} {join_first(node.jobs, 10)}"


def _gres_conf(host: Host) -> str:
    conf = find_conf(host, read_daemon(host))
    return conf and posixpath.join(posixpath.dirname(conf), "gres.conf")


def _has_outdated_jobs(host: Host, clients: Clients, node: SlurmNode) -> bool:
    """Return whether a job may have its GPUs from an earlier version of a site's gres.conf."""
    path = _gres_conf(host) if node.busy else ""
    return bool(path) and conf_modified(host, path) > boot_time(host) and has_inherited_jobs(host, clients, node)


def _loaded_gpus(survey: Survey, node: SlurmNode) -> tuple[str, ...] | None:
    """Return the GPUs that slurmd read from a site's gres.conf when it started, or None if they are not known."""
    path = _gres_conf(survey.host)
    if path and conf_modified(survey.host, path) > node.slurmd_started:
        return None
    listed = _listed_gpus(survey, path, node.name)
    if node.drained_by and not node.busy:
        return listed
    return listed or None  # with none listed, it has its GPUs from another file


def _listed_gpus(survey: Survey, path: str, node: str) -> tuple[str, ...] | None:
    """Return the GPUs that a site's gres.conf names for the node, or for any. None if Slurm may have others."""
    if not path:
        return None
    files = _gpu_files(conf_lines(survey.host, path), node)
    if files is None or not all(map(GPU_FILES.fullmatch, files)):
        return None
    named = (gpu for gpu in survey.gpus if gpu.minor is None or in_hostlist(f"/dev/nvidia{gpu.minor}", ",".join(files)))
    return tuple(gpu.uuid or gpu.pci for gpu in named if files)


def _gpu_files(lines: Iterable[str], node: str) -> list[str] | None:
    """Return the File= of each GPU line for the node, or None if an Include or AutoDetect may add others."""
    files = []
    detection: dict[bool, bool] = {}  # by whether the line is the node's own
    for line in lines:
        fields = {key.lower(): value for key, value in re.findall(r'(\w+)\s*=\s*"?([^\s"]+)', line)}
        if node and not in_hostlist(node, fields.get("nodename", node)):
            continue
        if line.lower().split()[:1] == ["include"]:
            return None
        if "autodetect" in fields:  # a node's own setting overrides the global one
            is_own = bool(node and "nodename" in fields)
            detection[is_own] = detection.get(is_own) or fields["autodetect"].lower() != "off"
        if fields.get("name", "").lower() == "gpu":
            files.append(fields.get("file") or fields.get("files") or fields.get("multiplefiles", ""))
    if detection.get(True, detection.get(False)):
        return None
    return files
