# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Detect container runtimes, and plan the file edits and restarts that their configurations have in common."""

from __future__ import annotations

from typing import Any

from ..engine.host import Host
from ..engine.observations import File
from ..engine.plan import History, PlanBuilder, follow_up
from ..engine.step import Effect, write
from ..engine.unit_names import CONTAINER_TOOLKIT
from ..errors import Refused
from ..formats.version import version_in
from .systemd.model import active_query
from .systemd.steps import control

RUNTIMES = ("containerd", "docker", "crio", "podman")
PROGRAMS = {"containerd": "containerd", "docker": "dockerd", "crio": "crio", "podman": "podman"}
WORKLOAD_LABEL = "bcd.dev/workload"  # declares a container or a pod to be a server or a job
NVIDIA = "nvidia"  # the runtime's name
NVIDIA_RUNTIME_BINARY = "/usr/bin/nvidia-container-runtime"
CDI_SPEC_DIR = "/etc/cdi"


def with_cdi_spec_dir(folders: Any) -> list[str] | None:
    """Return the directories with /etc/cdi appended, or None if they already include it."""
    directories = [folder for folder in folders if isinstance(folder, str)] if isinstance(folders, list) else []
    return None if CDI_SPEC_DIR in directories else [*directories, CDI_SPEC_DIR]


def is_missing_binary(host: Host, binary: str) -> bool:
    """Return whether a runtime's program is a path that does not exist. The toolkit's own may be yet to come."""
    return binary.startswith("/") and binary != NVIDIA_RUNTIME_BINARY and not host.exists(binary)


def programs(host: Host) -> dict[str, str]:
    """Return the executable of each installed runtime, by runtime name."""
    return {name: path for name in RUNTIMES if (path := host.which(PROGRAMS[name])) is not None}


def installed(host: Host) -> tuple[str, ...]:
    """Return the names of the installed runtimes."""
    return tuple(programs(host))


def versions(host: Host) -> dict[str, str]:
    """Run each installed runtime to get its version, or "" if it prints none."""

    return {name: version_in(host.ask((PROGRAMS[name], "--version")).out) for name in installed(host)}


def restart_follow_up(service: str) -> str:
    """Return the follow-up that a change to the service's configuration schedules."""
    return follow_up("restart", service)


def start_follow_up(service: str) -> str:
    """Return the follow-up that is pending from the beginning of a restart until the service has started."""
    return follow_up("start", service)


def is_down_after_restart(service: str, history: History) -> bool:
    """Return whether bcd's restart has left the service failing. One that was stopped since does not count."""
    if start_follow_up(service) not in history.follow_ups:
        return False
    return history.ask(active_query(f"{service}.service")).out.strip() in ("failed", "activating")


def restart(builder: PlanBuilder, service: str, due: bool, history: History, effects: tuple[Effect, ...] = ()) -> None:
    """Plan a restart if the configuration changed (`due`) or a restart is pending. A stopped service stays stopped."""
    if not due and restart_follow_up(service) not in history.follow_ups:
        return

    unit = f"{service}.service"
    if history.ask(active_query(unit)).rc == 0 or is_down_after_restart(service, history):
        action = f"Restart {service} to load its configuration"
        start = start_follow_up(service)
        step = control("restart", unit, action, schedules=(start,), completes=(restart_follow_up(service), start))
        builder.add(step._replace(effects=(*step.effects, *effects)))


def edit(
    builder: PlanBuilder,
    path: str,
    text: str,
    file: File | None,
    action: str,
    schedules: tuple[str, ...] = (),
    warning: str = "",
) -> None:
    """Plan to rewrite a file that bcd does not own, keeping its mode."""

    refuse_link(path, file)
    step = write(path, text, action, mode=file.mode if file else 0o644, schedules=schedules)
    builder.add(step._replace(warning=warning))


def refuse_link(path: str, file: File | None, unit: str = CONTAINER_TOOLKIT) -> None:
    """Raise Refused if the path exists and is not a regular file."""
    if file is not None and not file.regular:
        raise Refused(
            f"{unit}: {path} is a symbolic link or special file, which bcd does not replace. Put a regular file there."
        )


def report_no_cdi(builder: PlanBuilder, runtime: str, since: str, named: bool, *, is_skipped: bool = True) -> None:
    """Report a runtime that is too old for CDI: raise Refused if the settings name it, and add a note otherwise."""
    message = f"The installed {runtime} does not support CDI, which needs {since} or later."
    if named:
        raise Refused(f"{CONTAINER_TOOLKIT}: {message} Upgrade it, or remove {runtime} from runtimes.")
    builder.advise(f"{message} Its configuration is left unchanged." if is_skipped else message)
