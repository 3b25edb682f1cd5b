# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the running Docker daemon's options, and how its containers request GPUs.

The containers are read from Docker's files, because a query would start a stopped daemon through its socket.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from ..engine.host import Host
from ..engine.observations import Answer
from ..errors import StepFailed
from ..formats.version import release_in
from .container_runtime import CDI_SPEC_DIR, NVIDIA, WORKLOAD_LABEL
from .processes import read_command
from .systemd.probe import is_active

CONFIG = "/etc/docker/daemon.json"
SERVICE = "docker"
PID_FILE = "/run/docker.pid"
VISIBLE_DEVICES = "NVIDIA_VISIBLE_DEVICES"
NO_REQUEST = ("", "void")  # values of that variable
MAX_GPUS = 256  # Docker stores any count
NANOSECONDS = 1e9
CDI_QUERY = ("docker", "info", "--format", "{{json .CDISpecDirs}}")
RUNTIMES_QUERY = ("docker", "info", "--format", "{{range $name, $_ := .Runtimes}}{{$name}} {{end}}")
DEFAULT_RUNTIME_QUERY = ("docker", "info", "--format", "{{.DefaultRuntime}}")
VERSION_QUERY = ("docker", "info", "--format", "{{.ServerVersion}}")
GPUS_BY_CDI_SINCE = (29, 2)
CDI_NAME = r"all|\d+(:\d+)?|(GPU|MIG)-[0-9a-f-]{36}"  # the hook also takes other names, such as a short UUID
SCHEDULERS = {  # by the label that each gives its containers
    "com.docker.swarm.task.id": "Swarm",
    "com.hashicorp.nomad.alloc_id": "Nomad",
    "com.amazonaws.ecs.task-arn": "ECS",
    "io.kubernetes.docker.type": "Kubernetes",
}
CDI = "CDI"
RUNTIME = f"the {NVIDIA} runtime"
START_ERRORS = {  # by what the daemon lacked
    CDI: 'could not select device driver "cdi"',
    RUNTIME: f"unknown or invalid runtime name: {NVIDIA}",
}
PARSED_KEYS = ("Name", "Runtime", "Privileged", "CapAdd", "DeviceRequests", "RestartPolicy", "HasBeenManuallyStopped")


class Installation(NamedTuple):
    """The client and the files of one packaging of Docker, or of one account's Podman."""

    client: str
    pid_file: str
    config: str
    data_root: str
    owner: str = ""  # the UID of a rootless one
    as_owner: tuple[str, ...] = ()  # the command that runs the client in that account

    @property
    def command(self) -> tuple[str, ...]:
        return (*self.as_owner, self.client)


PACKAGE = Installation("docker", PID_FILE, CONFIG, "/var/lib/docker")
SNAP = Installation(
    "/snap/bin/docker",
    "/run/snap.docker/docker.pid",
    "/var/snap/docker/current/config/daemon.json",
    "/var/snap/docker/common/var-lib-docker",
)


class Container(NamedTuple):
    """A container, running or not. NVIDIA's toolkit regards any with CAP_SYS_ADMIN as privileged."""

    id: str
    name: str
    uses_variable: bool  # it requests GPUs through NVIDIA_VISIBLE_DEVICES, as --gpus does
    is_privileged: bool
    devices: tuple[str, ...]  # the GPUs and MIG devices that it requests by count, index or UUID
    is_running: bool
    is_kept: bool  # it has a restart policy or was stopped by hand, so it is likely to start again
    restart_policy: str = "no"  # as --restart takes it
    is_restarting: bool = False
    is_removed_on_exit: bool = False
    installation: Installation = PACKAGE
    has_cdi_names: bool = False  # it uses --gpus, with names that CDI has too
    pid: int = 0  # of its own command
    is_frozen: bool = False  # by docker pause
    joins: str = ""  # the name or ID of the container whose network it uses
    health_check: tuple[str, ...] = ()  # CMD or CMD-SHELL, and a command that may have secrets
    has_crashed: bool = False  # it is down, or waits for its restart, after an error
    restarts: int = 0  # by its policy
    health_delay: float = 0  # the seconds after its start by which its health check is meant to have passed
    is_one_off: bool = False  # from docker compose run
    project: str = ""  # the folder of its Compose project
    is_new: bool = False  # it has never run
    addresses: Mapping[str, tuple[int, ...]] = {}  # of IPv4, by network
    workload_label: str | None = None
    scheduler: str = ""  # which alone may stop and start it
    binds: tuple[str, ...] = ()  # paths of the host
    volumes: tuple[str, ...] = ()  # the names of Docker's local ones
    started_at: str = ""  # in RFC 3339, which Docker writes in UTC
    has_start_error: bool = False  # its last start failed before its command ran, which no restart policy repeats
    lacked: str = ""  # the key of START_ERRORS with which its last start failed


def reads_cdi(answer: Answer) -> bool | None:
    """Return whether the daemon that answered CDI_QUERY reads the specs in /etc/cdi, or None if that is unknown."""
    if answer.rc != 0:
        return None
    try:
        folders = json.loads(answer.out) or []
    except ValueError:
        return None
    if not isinstance(folders, list):
        return None
    return any(folder.rstrip("/") == CDI_SPEC_DIR for folder in folders)


def serves_gpus_by_cdi(host: Host) -> bool:
    """Return whether the running daemon turns --gpus into a CDI request, and needs the hook only if that fails."""
    if not (host.which("dockerd") and host.which("nvidia-cdi-hook") and is_active(host, f"{SERVICE}.service")):
        return False
    release = release_in(host.ask(VERSION_QUERY).out) or ()
    return release >= GPUS_BY_CDI_SINCE and reads_cdi(host.ask(CDI_QUERY)) is True


def daemon_option(host: Host, name: str, pid_file: str = PID_FILE) -> str | None:
    """Return the value of an option on the running daemon's command line, or None."""
    pid = (host.read(pid_file) or "").strip()
    if not pid.isdecimal():
        return None
    words = read_command(host, pid).split("\0")
    for word, following in zip(words, words[1:]):
        if word == name:
            return following
        if word.startswith(f"{name}="):
            return word.partition("=")[2]
    return None


def is_healthy(host: Host, container: Container) -> bool | None:
    """Return whether a running container passes its health check, or None without one. Raises StepFailed.

    Docker does not write each result to its files. Podman takes the same query.
    """
    if not container.health_check[1:]:
        return None
    answer = host.ask((*container.installation.command, "ps", "--quiet", "--no-trunc", "--filter=health=healthy"))
    if answer.rc:
        raise StepFailed(f"Cannot read the health of container {container.name}: {answer.err.strip()}")
    return container.id in answer.out.split()


def read_containers(host: Host) -> Iterator[Container]:
    """Yield the containers of the system's daemons. Raises Unreadable if only root could tell."""
    yield from _read_containers(host, PACKAGE)
    if host.exists(SNAP.client):
        yield from _read_containers(host, SNAP)


def read_data_root(host: Host, installation: Installation) -> str:
    """Return the folder of a daemon's containers and volumes."""
    root = daemon_option(host, "--data-root", installation.pid_file)
    return root or _parse(host.read(installation.config)).get("data-root") or installation.data_root


def read_bound_paths(host: Host, container: Container) -> list[str]:
    """Return the host's paths behind a container's binds and volumes. A volume may itself bind a folder."""
    paths = list(container.binds)
    for name in container.volumes:
        folder = f"{read_data_root(host, container.installation)}/volumes/{name}"
        options = _parse(host.read(f"{folder}/opts.json"))
        paths.append(options["MountDevice"] if "bind" in options.get("MountOpts", "") else folder)
    return paths


def _read_containers(host: Host, installation: Installation) -> Iterator[Container]:
    root = read_data_root(host, installation)
    for identifier in host.names(f"{root}/containers"):
        config = _parse(host.read(f"{root}/containers/{identifier}/config.v2.json"))
        options = _parse(host.read(f"{root}/containers/{identifier}/hostconfig.json"))
        yield to_container(identifier, config, options, installation)


def to_container(
    identifier: str, config: dict[str, Any], options: dict[str, Any], installation: Installation
) -> Container:
    """Return a container from its configuration and its HostConfig, which Podman reports in the same form."""
    policy = _restart_policy(options)
    state = config.get("State") or {}
    settings = config.get("Config") or {}
    check = settings.get("Healthcheck") or {}
    labels = settings.get("Labels") or {}
    of_docker = (config.get("MountPoints") or {}).values()
    mounts = [*of_docker, *(config.get("Mounts") or ())]
    return Container(
        id=identifier,
        name=config.get("Name", "").removeprefix("/") or identifier[:12],
        uses_variable=_uses_variable(config, options),
        is_privileged=_is_privileged(options),
        devices=tuple(_requested_devices(config, options)),
        is_running=_is_running(config),
        is_kept=policy != "no" or bool(config.get("HasBeenManuallyStopped")),
        restart_policy=policy,
        is_restarting=bool(state.get("Restarting")),
        is_removed_on_exit=bool(options.get("AutoRemove")),
        installation=installation,
        has_cdi_names=_has_cdi_names(options),
        pid=state.get("Pid") or 0,
        is_frozen=bool(state.get("Paused")),
        joins=_joined_container(options),
        health_check=tuple(check.get("Test") or ()),
        has_crashed=_has_crashed(state),
        restarts=config.get("RestartCount") or 0,
        health_delay=_health_delay(check),
        is_one_off=labels.get("com.docker.compose.oneoff") == "True",
        project=labels.get("com.docker.compose.project.working_dir", ""),
        is_new=str(state.get("StartedAt")).startswith("0001-"),
        addresses=_addresses(config),
        workload_label=labels.get(WORKLOAD_LABEL),
        scheduler=next((name for label, name in SCHEDULERS.items() if labels.get(label)), ""),
        binds=tuple(mount["Source"] for mount in mounts if mount.get("Source")),
        volumes=tuple(mount["Name"] for mount in of_docker if mount.get("Driver") == "local"),
        started_at=state.get("StartedAt") or "",
        has_start_error=bool(state.get("Error")),
        lacked=_lacked(config),
    )


def _lacked(config: dict[str, Any]) -> str:
    error = str((config.get("State") or {}).get("Error"))
    return next((name for name, text in START_ERRORS.items() if text in error), "")


def _is_privileged(options: dict[str, Any]) -> bool:
    """Return whether the container has CAP_SYS_ADMIN."""
    capabilities = {name.upper().removeprefix("CAP_") for name in options.get("CapAdd") or ()}
    return bool(options.get("Privileged") or capabilities & {"SYS_ADMIN", "ALL"})


def _joined_container(options: dict[str, Any]) -> str:
    """Return the name or ID of the container whose network this one uses, or ""."""
    mode, _colon, name = str(options.get("NetworkMode")).partition(":")
    return name if mode == "container" else ""


def _has_crashed(state: dict[str, Any]) -> bool:
    """Return whether the container has exited with an error, and has not started since."""
    is_down = state.get("Restarting") or not state.get("Running")
    return bool(is_down and state.get("ExitCode"))


def _health_delay(check: dict[str, Any]) -> float:
    """Return the seconds of a health check's start period and one interval."""
    start_period = check.get("StartPeriod") or 0
    interval = check.get("Interval") or 0
    return (start_period + interval) / NANOSECONDS


def _addresses(config: dict[str, Any]) -> dict[str, tuple[int, ...]]:
    networks = (config.get("NetworkSettings") or {}).get("Networks") or {}
    numbers = {name: re.findall(r"\d+", (network or {}).get("IPAddress") or "") for name, network in networks.items()}
    return {name: tuple(map(int, parts)) for name, parts in numbers.items() if parts}


def _has_cdi_names(options: dict[str, Any]) -> bool:
    requests = [it for it in options.get("DeviceRequests") or () if (it.get("Driver") or NVIDIA) == NVIDIA]
    names = [name for request in requests for name in request.get("DeviceIDs") or ()]
    return bool(requests) and all(re.fullmatch(CDI_NAME, name) for name in names)


def _restart_policy(options: dict[str, Any]) -> str:
    policy = options.get("RestartPolicy") or {}
    name = str(policy.get("Name") or "no")
    if retries := policy.get("MaximumRetryCount"):
        return f"{name}:{retries}"
    return name


def relevant_fields(text: str) -> str:
    """Return only what `read_containers` needs of either file of a container, which has its secrets too."""
    document = _parse(text)
    kept = {key: document[key] for key in PARSED_KEYS if key in document}
    kept["State"] = {"Running": _is_running(document), "Error": START_ERRORS.get(_lacked(document), "")}
    return json.dumps({**kept, "Config": {"Env": [f"{VISIBLE_DEVICES}={_visible_devices(document)}"]}})


def _is_running(config: dict[str, Any]) -> bool:
    return bool((config.get("State") or {}).get("Running"))


def _requested_devices(config: dict[str, Any], options: dict[str, Any]) -> Iterator[str]:
    """Docker turns a count into the first indexes."""
    requests = options.get("DeviceRequests") or ()
    for request in requests:
        if (request.get("Driver") or NVIDIA) in (NVIDIA, "cdi"):
            yield from (name.removeprefix("nvidia.com/gpu=") for name in request.get("DeviceIDs") or ())
            yield from map(str, range(min(request.get("Count") or 0, MAX_GPUS)))
    if not requests and _uses_variable(config, options):
        yield from _visible_devices(config).split(",")


def _uses_variable(config: dict[str, Any], options: dict[str, Any]) -> bool:
    requests = options.get("DeviceRequests") or ()
    drivers = {request.get("Driver") or NVIDIA for request in requests}
    if drivers & {NVIDIA, "nvidia.runtime-hook"}:
        return True
    if "cdi" in drivers:  # the device's spec overrides the variable that CUDA's images set
        return False
    return str(options.get("Runtime")).startswith(NVIDIA) and _visible_devices(config) not in NO_REQUEST


def _visible_devices(config: dict[str, Any]) -> str:
    for entry in reversed((config.get("Config") or {}).get("Env") or ()):
        name, _equals, value = str(entry).partition("=")
        if name == VISIBLE_DEVICES:
            return value
    return ""


def _parse(text: str | None) -> dict[str, Any]:
    """Return a JSON object, or an empty one for a file that Docker could not load either."""
    try:
        document = json.loads(text or "{}")
    except ValueError:
        return {}
    return document if isinstance(document, dict) else {}
