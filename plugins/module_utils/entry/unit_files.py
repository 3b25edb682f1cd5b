# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Have systemd take up the unit files of the helper, the agent or the device plugin, at no container's cost.

Ansible's own module would reload systemd whenever it enables or disables a unit.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ..converge.result import error_result
from ..engine.host import Host
from ..errors import BcdError, StepFailed
from ..system.processes import read_command
from ..system.systemd.model import ADMIN_UNIT_DIR, SYSTEMD_RUN_DIR, enabled_query, property_query
from ..system.systemd.probe import needs_reload
from ..system.systemd.steps import RELOAD, control, without_systemd
from ..tenants.device_rules import describe_cut_off


def unit_files_result(host: Host, params: Mapping[str, Any], check_mode: bool) -> dict[str, Any]:
    """Return the result of the module _unit_files."""
    units = params["units"]
    state = params["state"]
    try:
        if state == "planned":
            _require_reload(host, units[0], params["text"])
            return {"changed": False}
        changed = state != "removed" and _set_enabled(host, units[0], state == "enabled", check_mode)
        if state == "disabled" or not host.exists(SYSTEMD_RUN_DIR):  # as in an image that is being built
            return {"changed": changed}
        outdated = [name for name in units if state == "enabled" and needs_reload(host, name)]
        is_due = changed or outdated or params["written"] or state == "removed"
        result = {"changed": changed, **(_reload(host, outdated, check_mode) if is_due else {})}
        return {**result, "needs_restart": True} if state == "enabled" and _runs_outdated(host, units[0]) else result
    except BcdError as error:
        return error_result(error)


def _require_reload(host: Host, name: str, text: str) -> None:
    """Raise StepFailed if a unit is about to change, and systemd could not be told."""
    if host.read(f"{ADMIN_UNIT_DIR}/{name}") not in (None, text) and (harm := describe_cut_off(host)):
        raise _refusal(name, harm)


def _refusal(name: str, harm: str) -> StepFailed:
    return StepFailed(f"Cannot change {name}, because {harm}. Run enroll again once those containers have ended.")


def _options(text: str | None) -> set[str]:
    """Return the device plugin's options in a unit file or a command line, without those of a site's wrapper."""
    arguments = (text or "").replace("\0", " ").partition(" device-plugin ")[2]
    return {word for word in arguments.split() if word.startswith("--")}


def _loaded_options(host: Host, name: str) -> set[str] | None:
    """Return the options with which systemd would start a service, or None for a unit without a command."""
    command = _property(host, name, "ExecStart")
    return _options(command) if command else None


def _runs_outdated(host: Host, name: str) -> bool:
    """Return whether a service runs with other options than systemd has, as after an interrupted run and a reload."""
    loaded = _loaded_options(host, name)
    running = _options(read_command(host, _property(host, name, "MainPID"))) if loaded else set()
    return bool(running) and running != loaded


def _property(host: Host, name: str, key: str) -> str:
    if not name.endswith(".service"):
        return ""
    answer = host.ask(property_query(name, key))
    if answer.rc:
        raise StepFailed(f"Cannot read {key} of {name}: {answer.err.strip()} Check that systemd is responding.")
    return answer.out.strip()


def _set_enabled(host: Host, name: str, is_wanted: bool, check_mode: bool) -> bool:
    """Return whether that is a change."""
    differs = (host.ask(enabled_query(name)).out.strip() == "enabled") != is_wanted
    if differs and not check_mode:
        host.apply(without_systemd(control("enable" if is_wanted else "disable", name)))
    return differs


def _reload(host: Host, outdated: list[str], check_mode: bool) -> dict[str, Any]:
    """Reload systemd if that is safe. It finds a new unit, and forgets a removed one, without a reload too."""
    if not (harm := describe_cut_off(host)):
        if not check_mode:
            host.apply(RELOAD)
        return {"needs_restart": bool(outdated)}
    for name in outdated:  # a container may have started since the file was planned
        if _loaded_options(host, name) not in (None, _options(host.read(f"{ADMIN_UNIT_DIR}/{name}"))):
            raise _refusal(name, harm)
    message = (
        f"systemd may keep an earlier version of {' and '.join(outdated)}, because {harm}. Run enroll again once those "
        "containers have ended, or reboot the node."
    )
    return {"warnings": [message]} if outdated else {}
