# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Bring the running Docker daemon up to date, by the mildest means.

A reload gives it a new runtime or default runtime. It enables CDI, and looks for the hook behind `--gpus`, only when it
starts. No query shows whether it found the hook, so that follows from the time of its start.
"""

from __future__ import annotations

import json
from typing import NamedTuple

from ...engine.file_steps import HEADER
from ...engine.host import Host
from ...engine.plan import History, PlanBuilder
from ...engine.step import Effect, command_line, record
from ...engine.unit_names import CONTAINER_TOOLKIT as UNIT
from ...system.container_runtime import CDI_SPEC_DIR, NVIDIA, restart, restart_follow_up
from ...system.docker import CDI_QUERY, CONFIG, DEFAULT_RUNTIME_QUERY, PID_FILE, RUNTIMES_QUERY, SERVICE, reads_cdi
from ...system.systemd.model import active_query
from ...system.systemd.steps import control

HOOK = "/usr/bin/nvidia-container-runtime-hook"
# An update replaces the hook, but keeps its package's directories. The first that exists dates the installation.
PACKAGE_FOLDERS = (
    "/usr/share/doc/nvidia-container-toolkit",
    "/usr/share/licenses/nvidia-container-toolkit",
    "/etc/nvidia-container-runtime",
)
INSTALLED_QUERY = ("stat", "--format=%W", "--", *PACKAGE_FOLDERS)
CHECKED = "/run/bcd-docker-checked"  # spares later passes the queries
RELOAD = "reload docker"
RELOAD_SECONDS = 10.0


class Daemon(NamedTuple):
    """The Unix time of the daemon's start, and those of later changes. Each is 0 if there is none."""

    started: int = 0
    config_changed: int = 0
    hook_changed: int = 0
    checked: str = ""  # the text of CHECKED

    @property
    def stamp(self) -> str:
        return f"{HEADER}{self.started} {self.config_changed} {self.hook_changed}\n"

    def is_in_doubt(self, history: History) -> bool:
        """Return whether it may have missed a change."""
        if restart_follow_up(SERVICE) in history.follow_ups:
            return True
        return bool(self.config_changed or self.hook_changed) and self.checked != self.stamp


class Needs(NamedTuple):
    """The settings of daemon.json that the running daemon must have."""

    cdi: bool = False
    runtime: bool = False
    default_runtime: str = ""  # any, if it is empty


def probe_daemon(host: Host) -> Daemon:
    """Read which files the daemon may have missed, without running a program."""
    started = host.modified(PID_FILE)
    if not started:
        return Daemon()

    def changed(path: str) -> int:
        time = host.modified(path) or 0
        return time if started < time <= host.time() else 0

    return Daemon(started, changed(CONFIG), changed(HOOK), host.read(CHECKED) or "")


def plan_daemon(
    builder: PlanBuilder, daemon: Daemon, needs: Needs, history: History, *, is_edited: bool = False
) -> None:
    """Plan a reload or a restart if the daemon lacks the hook, or one of its `needs`."""
    is_due = is_edited or restart_follow_up(SERVICE) in history.follow_ups
    # A query would start a stopped daemon through its socket. `restart` starts only one that bcd has left down.
    if history.ask(active_query(f"{SERVICE}.service")).rc != 0 or _lacks_hook(daemon, history):
        _restart(builder, needs, history)
        return
    runtimes = history.ask(RUNTIMES_QUERY)
    if runtimes.rc != 0 and not is_due:
        return
    missing = _missing_runtime(needs, history)
    lacks_cdi = needs.cdi and reads_cdi(history.ask(CDI_QUERY)) is not True
    if missing and RELOAD in history.failed_attempts:
        builder.wait("NotReady", f"{UNIT}: A reload did not give Docker {missing}. Run again to restart it.")
    elif runtimes.rc != 0 or lacks_cdi or (missing and RELOAD in history.tried):
        _restart(builder, needs, history)
    elif missing:
        _reload(builder, needs)
    elif not is_due:
        builder.add(record(CHECKED, daemon.stamp))


def _missing_runtime(needs: Needs, history: History) -> str:
    """Name the runtime or the default that a reload would give the daemon, or return ""."""
    if needs.runtime and NVIDIA not in history.ask(RUNTIMES_QUERY).out.split():
        return f"the {NVIDIA} runtime"
    if needs.default_runtime and history.ask(DEFAULT_RUNTIME_QUERY).out.strip() != needs.default_runtime:
        return f"the default runtime {needs.default_runtime}"
    return ""


def _lacks_hook(daemon: Daemon, history: History) -> bool:
    """Return whether the daemon started before the toolkit's installation. Without a date, assume that it did."""
    if not daemon.hook_changed:
        return False
    installed = history.ask(INSTALLED_QUERY).out.partition("\n")[0]
    return not (installed.isdecimal() and 0 < int(installed) <= daemon.started)


def _runtime_effects(needs: Needs) -> tuple[Effect, ...]:
    return (
        Effect("answers", command_line(RUNTIMES_QUERY), NVIDIA),
        Effect("answers", command_line(DEFAULT_RUNTIME_QUERY), needs.default_runtime),
    )


def _reload(builder: PlanBuilder, needs: Needs) -> None:
    action = f"Reload {SERVICE} to add the {NVIDIA} runtime"
    if needs.default_runtime:
        action = f"Reload {SERVICE} to make {needs.default_runtime} the default runtime"
    step = control("reload", f"{SERVICE}.service", action, tries=RELOAD, effects=_runtime_effects(needs))
    builder.add(step._replace(barrier=True, settle=RELOAD_SECONDS))


def _restart(builder: PlanBuilder, needs: Needs, history: History) -> None:
    effects = [
        *_runtime_effects(needs),
        Effect("answers", command_line(INSTALLED_QUERY), "1"),  # before any start
    ]
    if needs.cdi:
        effects.append(Effect("answers", command_line(CDI_QUERY), json.dumps([CDI_SPEC_DIR])))
    restart(builder, SERVICE, True, history, tuple(effects))
