# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find who requests GPUs outside CDI, and so starts without them once the toolkit accepts only CDI.

NVIDIA's device plugin sets NVIDIA_VISIBLE_DEVICES, as --gpus does before Docker 29.2. The toolkit reads it whenever a
container starts, so a stopped container depends on it too. A privileged one may always use it.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from ..engine.host import Host
from ..formats.pci_address import normalize_pci_address
from ..nvidia import gpu_operator
from ..nvidia.containers import find_containers
from ..system import docker
from ..system.processes import program_name, read_cgroup, read_status
from ..system.systemd.model import ADMIN_UNIT_DIR
from .account import read_tenants
from .container_names import ContainerNames
from .model import Kind
from .survey import Survey

HOLD_VARIABLE = "BCD_ALLOCATION_ID"
PLUGIN_STRATEGY = "DEVICE_LIST_STRATEGY"
VARIABLES = (docker.VISIBLE_DEVICES, HOLD_VARIABLE, PLUGIN_STRATEGY)  # all that is used of a process's environment
DOCKER_COMMAND = r"(?m)^ExecStart=.*\bdocker\b(?:.*\\\n)*.*"
GPUS_OPTION = re.compile(rf"{DOCKER_COMMAND}--(?:gpus\b|runtime[= ]nvidia)")
RUNTIME_OPTION = re.compile(rf"{DOCKER_COMMAND}--runtime[= ]nvidia")

CAP_SYS_ADMIN = 1 << 21


def non_cdi_users(host: Host) -> tuple[str, ...]:
    """Name the plugins, pods, containers and services. Raises Unreadable if only root could tell."""
    survey = Survey(host, frozenset(), None)
    containers = tuple(docker.read_containers(host))
    # The Operator's toolkit serves the kubelet's runtime, and has a configuration of its own.
    serves_pods = not gpu_operator.is_active(host, gpu_operator.TOOLKIT)
    users: list[str] = []
    if serves_pods:
        users += _plugins(survey)
    gpus_by_cdi = docker.serves_gpus_by_cdi(host)
    for container in containers:
        if _needs_variable(container, gpus_by_cdi):
            users.append(f"Docker container {container.name}")
    users += _other_containers(survey, containers, serves_pods)
    users += _services(host, RUNTIME_OPTION if gpus_by_cdi else GPUS_OPTION)
    return tuple(dict.fromkeys(users))


def _needs_variable(container: docker.Container, gpus_by_cdi: bool) -> bool:
    if container.is_privileged or container.installation == docker.SNAP:  # the snap has a toolkit of its own
        return False
    return container.uses_variable and not (gpus_by_cdi and container.has_cdi_names)


def _plugins(survey: Survey) -> Iterator[str]:
    """Yield the other vendors' device plugins, except NVIDIA's if it is known to use only CDI."""
    pids = survey.with_program(f"{gpu_operator.DEVICE_PLUGIN.program}.*")
    if pids:
        strategies = ",".join(_environment(survey.host, pid).get(PLUGIN_STRATEGY, "envvar") for pid in pids)
        if not all(strategy.startswith("cdi-") for strategy in strategies.split(",")):
            yield "NVIDIA's device plugin"
        return
    for plugin in read_tenants(survey.host, kinds=(Kind.PLUGIN,), places=False):
        is_for_guests = bool(plugin.devices) and all(map(normalize_pci_address, plugin.devices or ()))
        if not is_for_guests:
            yield f"the device plugin of {plugin.name}"


def _other_containers(survey: Survey, known: tuple[docker.Container, ...], serves_pods: bool) -> Iterator[str]:
    """Yield the running containers of any runtime that got the driver's libraries through the variable."""
    host = survey.host
    pods: dict[str, bool] = {}  # by UID: whether the variable still shows a request
    for container in find_containers(host):
        pid = container.pids[0]
        cgroup = read_cgroup(host, pid).text
        if not container.has_libraries or _is_privileged(host, pid) or any(other.id in cgroup for other in known):
            continue
        environment = _environment(host, pid)
        if HOLD_VARIABLE in environment or docker.VISIBLE_DEVICES not in environment:
            continue
        shows_request = environment[docker.VISIBLE_DEVICES] not in docker.NO_REQUEST
        if uid := survey.pod_of(int(pid)):
            pods[uid] = pods.get(uid) or shows_request
        elif shows_request:
            yield f"container {ContainerNames(host).of_process(pid, program_name(host, pid))}"
    if pods and serves_pods:
        yield from _pods(host, pods)


def _pods(host: Host, shows_request: dict[str, bool]) -> Iterator[str]:
    """Newer toolkits overwrite the variable. A pod that got no device from the kubelet must still have used it."""
    tenants = read_tenants(host, kinds=(Kind.POD,), places=False)
    assigned = {tenant.pod: tenant.name for tenant in tenants if not tenant.pid}
    for uid, is_shown in shows_request.items():
        if is_shown or uid not in assigned:
            yield f"pod {assigned.get(uid, uid)}"


def _services(host: Host, option: re.Pattern[str]) -> Iterator[str]:
    """Yield the site's services that create such a container at each start."""
    for name in host.names(ADMIN_UNIT_DIR):
        if name.endswith(".service") and option.search(host.read(f"{ADMIN_UNIT_DIR}/{name}") or ""):
            yield name


def _environment(host: Host, pid: str) -> dict[str, str]:
    entries = (entry.partition("=") for entry in (host.read(f"/proc/{pid}/environ") or "").split("\0"))
    return {name: value for name, _equals, value in entries if name in VARIABLES}


def _is_privileged(host: Host, pid: str) -> bool:
    return any(int(mask, 16) & CAP_SYS_ADMIN for mask in read_status(host, pid).get("CapBnd", ()))
