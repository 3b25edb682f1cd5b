# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Processes as tenants: those that compute on a GPU or have one open, and Docker's containers.

nvidia-smi lists only CUDA contexts, and under MPS it may list only the server. So the open files of every process are
read too.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from ..engine.host import Host
from ..engine.predicted_host import deferred, is_known
from ..errors import NotKnownYet, NotReady, StepFailed
from ..nvidia import gpu_operator
from ..nvidia.clients import is_service_program
from ..nvidia.driver import DRIVER
from ..nvidia.gpu_users import compute_apps_by_gpu
from ..nvidia.mps import PIPE
from ..nvidia.smi.client import IDENTITY_FIELDS, ComputeApp, compute_apps
from ..nvidia.smi.per_gpu import each_gpu
from ..system.maintenance.rollout_record import MID_CHANGE, read_record
from ..system.processes import read_command
from .activity import may_use_cuda, renders
from .container_names import ContainerNames
from .model import Kind, Tenant, ids_of, is_desktop, overlaps_any, unreadable
from .survey import CAPABILITY_NODES, GPU_NODE, UVM_NODE, Opener, Survey

MPS_PROGRAM = "nvidia-cuda-mps"  # the control daemon and the server, which computes on behalf of its clients
LISTING = "the compute processes"
LIVE_RESTORE_QUERY = ("docker", "info", "--format", "{{.LiveRestoreEnabled}}")


def processes(survey: Survey) -> Iterator[Tenant]:
    """Yield the processes on the GPUs of the loaded driver."""
    if not survey.host.exists(DRIVER):
        return
    try:
        openers = {opener.pid: opener for opener in survey.openers}
    except StepFailed as error:
        if survey.host.uid() != 0:
            raise
        openers = {}
        gpus = tuple(gpu.uuid or gpu.pci for gpu in survey.gpus)
        yield unreadable(Kind.PROCESS, "the processes that use the GPUs", error.message, gpus or None)
    apps, unlisted = _compute_apps(survey)
    yield from unlisted
    serves_mps = _serves_mps(survey.host, apps, openers.values())
    for app in apps:
        yield _computing(survey, app, openers.get(app.pid))
    listed = {app.pid for app in apps}
    for opener in openers.values():
        if opener.pid not in listed:
            tenant = _opening(opener, _may_compute_unseen(survey.host, opener, unlisted, serves_mps))
            yield _with_rendering(survey.host, opener, tenant)._replace(pod=survey.pod_of(opener.pid))
        elif _opens_other_gpus(survey, opener, apps):
            yield _opening(opener, may_compute=False)._replace(pod=survey.pod_of(opener.pid))


def _serves_mps(host: Host, apps: Iterable[ComputeApp], openers: Iterable[Opener]) -> bool:
    names = (*(app.name for app in apps), *(opener.program for opener in openers))
    return any(MPS_PROGRAM in name for name in names) or host.exists(f"{PIPE}/control")


def _may_compute_unseen(host: Host, opener: Opener, unlisted: Iterable[Tenant], serves_mps: bool) -> bool:
    """Return whether the process may compute through MPS, or on a GPU that cannot list its processes."""
    if serves_mps and UVM_NODE in opener.nodes:
        return True
    is_hidden = any(gap.has_any(opener.devices or gap.devices or ("",)) for gap in unlisted)
    return is_hidden and may_use_cuda(host, opener) and not _was_accepted(host, opener)


def _with_rendering(host: Host, opener: Opener, tenant: Tenant) -> Tenant:
    if tenant.kind is Kind.CLIENT and renders(host, opener):
        return tenant._replace(renders=True, description=f"process {tenant.name} renders on a GPU")
    return tenant


def _opens_other_gpus(survey: Survey, opener: Opener, apps: Iterable[ComputeApp]) -> bool:
    """Return whether the process has more GPUs open than it computes on. CUDA opens every GPU that it can see."""
    if opener.devices is None:
        return True
    used = [survey.place(app.gpu_uuid) for app in apps if app.pid == opener.pid]
    return any(not overlaps_any(device, used) for device in opener.devices)


def idle_clients(host: Host) -> list[str]:
    """Name the processes that have a GPU open and do not compute. A rollout records them while nvidia-smi works."""
    survey = Survey(host, frozenset(), None)
    try:
        tenants = list(processes(survey)) if survey.openers else []
    except StepFailed:  # the guards report it
        return []
    busy = {tenant.pid for tenant in tenants if tenant.kind is Kind.PROCESS}
    return [tenant.name for tenant in tenants if tenant.kind is Kind.CLIENT and tenant.pid not in busy]


def _was_accepted(host: Host, opener: Opener) -> bool:
    record = deferred(read_record, host)
    if not (is_known(record) and record and record.phase in MID_CHANGE):
        return False
    return f"{opener.pid} ({opener.program})" in record.clients


def _compute_apps(survey: Survey) -> tuple[tuple[ComputeApp, ...], tuple[Tenant, ...]]:
    """Return the compute processes, and a tenant for each GPU that cannot list its own."""
    try:
        return compute_apps(survey.host), ()
    except StepFailed as error:  # one lost GPU fails the query for all
        each = deferred(_apps_of_each_gpu, survey.host)
        return each if is_known(each) else ((), (unreadable(Kind.UNLISTED, LISTING, error.message),))
    except NotReady as error:
        is_hidden = gpu_operator.is_active(survey.host, gpu_operator.DRIVER)
        why = "only the GPU Operator's driver container has nvidia-smi" if is_hidden else error.message
        return (), (unreadable(Kind.UNLISTED, LISTING, why),)
    except NotKnownYet:
        if Kind.UNLISTED in survey.kinds:
            raise
        return (), (unreadable(Kind.UNLISTED, LISTING, "check mode cannot run the new nvidia-smi"),)


def _apps_of_each_gpu(host: Host) -> tuple[tuple[ComputeApp, ...], tuple[Tenant, ...]]:
    gpus = tuple(gpu for gpu, _row in each_gpu(host, IDENTITY_FIELDS))
    answers = compute_apps_by_gpu(host, gpus)
    errors = ((gpu, answers[gpu.uuid][1]) for gpu in gpus)
    unlisted = tuple(unreadable(Kind.UNLISTED, LISTING, error, ids_of(gpu)) for gpu, error in errors if error)
    return tuple(dict.fromkeys(app for apps, _error in answers.values() for app in apps)), unlisted


def _computing(survey: Survey, app: ComputeApp, opener: Opener | None) -> Tenant:
    gpu = survey.place(app.gpu_uuid)
    instances = [device for device in (opener and opener.devices) or () if device.startswith(f"{gpu}/")]
    name = f"{app.pid} ({app.name})"
    program = app.name.rpartition("/")[2]
    return Tenant(
        Kind.CLIENT if program.startswith(MPS_PROGRAM) or is_desktop(program) else Kind.PROCESS,
        name,
        tuple(instances) or (gpu,),
        f"process {name} is running on {app.gpu_uuid}",
        pid=app.pid,
        program=opener.program if opener else program,
        pod=survey.pod_of(app.pid),
    )


def _opening(opener: Opener, may_compute: bool) -> Tenant:
    """Return a process that nvidia-smi does not list. With `may_compute`, that does not prove it idle."""
    nodes = [node for node in opener.nodes if GPU_NODE.fullmatch(node)]
    nodes += [node for node in opener.nodes if node.startswith(CAPABILITY_NODES) and opener.devices]
    if UVM_NODE in opener.nodes:
        nodes.append(UVM_NODE)
    kind = Kind.CLIENT
    devices = opener.devices
    if is_service_program(opener.program) or not nodes:
        kind = Kind.SERVICE
    elif may_compute and not opener.program.startswith(MPS_PROGRAM):
        kind = Kind.PROCESS
        devices = devices or None
    name = f"{opener.pid} ({opener.program})"
    description = f"process {name} has {(nodes or opener.nodes)[0]} open"
    return Tenant(kind, name, devices, description, pid=opener.pid, program=opener.program)


def containers(survey: Survey) -> Iterator[Tenant]:
    """Yield Docker's running containers, unless the running daemon is known to have live-restore."""
    host = survey.host
    ids = []
    for pid in survey.with_program(r"containerd-shim.*"):
        argv = read_command(host, pid).split("\0")
        options = dict(zip(argv, argv[1:]))
        if options.get("-namespace", "").startswith("moby"):
            ids.append(options.get("-id", pid)[:12])
    if ids and host.ask(LIVE_RESTORE_QUERY).out.strip() != "true":
        names = ContainerNames(host)
        for short_id in ids:
            description = f"Docker container {names.of_docker(short_id)} would stop without live-restore"
            yield Tenant(Kind.CONTAINER, short_id, (), description)
