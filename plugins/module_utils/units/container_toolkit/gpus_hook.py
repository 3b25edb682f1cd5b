# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the settings in the toolkit's config.toml that break NVIDIA's hook, which serves docker run --gpus.

Docker calls the hook itself before 29.2. The nvidia runtime removes that call in its CDI modes.
"""

from __future__ import annotations

from typing import Any

from ...engine.host import Host
from ...formats.version import release_in
from ...system import docker
from ...system.container_runtime import NVIDIA
from ...system.containerd.merge import table_at
from ...system.systemd.probe import is_active
from .config import CONFIG, Repair, parse_toolkit_config, skips_cgroups

UID_MAP = "/proc/1/uid_map"
ALL_UIDS = ["0", "0", "4294967295"]  # the map of the initial user namespace
CDI_MODES = ("cdi", "jit-cdi")
AUTO_IS_CDI_SINCE = (1, 18)  # in the runtime; the hook takes auto for legacy
NO_CGROUPS = Repair("nvidia-container-cli", "no-cgroups", True, "the host runs in a user namespace")
NEEDS_NO_CGROUPS = (
    "Containers that request a GPU without CDI fail, because NVIDIA's hook may not change cgroups in a user namespace, "
    "such as an unprivileged LXC guest. Converge container-toolkit to set no-cgroups."
)
NEEDS_CGROUPS = (
    f"{CONFIG} has no-cgroups = true, so root's containers that get GPUs from NVIDIA's hook, as with docker run --gpus "
    "before Docker 29.2, cannot open them. Set it to false, and use --device nvidia.com/gpu=all in rootless containers."
)


def is_in_user_namespace(host: Host) -> bool:
    """Return whether the whole host runs in a user namespace."""
    mapping = (host.read(UID_MAP) or "").split()
    return bool(mapping) and mapping != ALL_UIDS


def hook_failures(host: Host) -> tuple[str, ...]:
    """Say why a request through the hook fails on this host, each time with the fix."""
    failures = (describe_rejected_mode(host), NEEDS_NO_CGROUPS if needs_no_cgroups(host) else "")
    return tuple(filter(None, failures))


def describe_rejected_mode(host: Host) -> str:
    """Say that docker run --gpus fails if the hook rejects the site's mode, or return ""."""
    config = parse_toolkit_config(host.read(CONFIG) or "")
    mode = _mode(config)
    if mode not in CDI_MODES or _setting(config, "nvidia-container-runtime-hook", "skip-mode-detection"):
        return ""
    if not (_runs_docker(host) and _docker_calls_hook(host, mode)):
        return ""
    return (
        f'docker run --gpus fails without --runtime=nvidia, because {CONFIG} has mode = "{mode}". Set '
        'mode = "auto" there.'
    )


def needs_no_cgroups(host: Host) -> bool:
    """Return whether a runtime may call the hook in a user namespace, where it cannot change cgroups."""
    text = host.read(CONFIG)
    if text is None or skips_cgroups(text) or not is_in_user_namespace(host):
        return False
    mode = _mode(parse_toolkit_config(text))
    if _runtime_calls_hook(host, mode):
        return True
    if _runs_docker(host):
        return _docker_calls_hook(host, mode)
    return host.which("dockerd") is not None


def cgroup_warnings(host: Host) -> tuple[str, ...]:
    """Warn of no-cgroups = true, except in a user namespace, which needs it."""
    is_harmful = skips_cgroups(host.read(CONFIG) or "") and not is_in_user_namespace(host)
    return (NEEDS_CGROUPS,) if is_harmful else ()


def _setting(config: dict[str, Any], table: str, key: str) -> Any:
    return (table_at(config, table) or {}).get(key)


def _mode(config: dict[str, Any]) -> str:
    return str(_setting(config, "nvidia-container-runtime", "mode") or "auto")


def _runs_docker(host: Host) -> bool:
    """A query would start a stopped daemon through its socket."""
    return host.which("dockerd") is not None and is_active(host, f"{docker.SERVICE}.service")


def _docker_calls_hook(host: Host, mode: str) -> bool:
    """Return whether --gpus reaches the hook in the running daemon."""
    if docker.serves_gpus_by_cdi(host):
        return False
    return host.ask(docker.DEFAULT_RUNTIME_QUERY).out.strip() != NVIDIA or _runtime_calls_hook(host, mode)


def _runtime_calls_hook(host: Host, mode: str) -> bool:
    """Return whether the nvidia runtime uses the hook."""
    if mode == "auto":
        toolkit = release_in(host.ask(("nvidia-ctk", "--version")).out) or ()
        return toolkit < AUTO_IS_CDI_SINCE
    return mode not in CDI_MODES
