# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plan systemctl commands and the unit files that bcd manages.

All units start, stop and enable services through `control`. Its steps declare their effects on the queries in
`model`, so every later unit sees them in check mode.

A daemon-reload can cut running containers off from their GPUs and drop cgroup controllers that were set by hand. It
is therefore planned only if a managed unit file changed or systemd reports NeedDaemonReload, and only once for all
files of a plan. Its disruption is `service` while holds exist. `systemctl enable` also reloads unless it gets
--no-reload. A unit that plans a reload needs the guard in tenants/services.py.
"""

from __future__ import annotations

from ...engine.codes import Disruption
from ...engine.file_steps import ensure_absent, ensure_file
from ...engine.plan import History, PlanBuilder
from ...engine.step import Effect, Step, command_line, remove, run
from .model import ADMIN_UNIT_DIR, DAEMON_RELOAD, Systemd, UnitFile, active_query, enabled_query, reload_query

UNIT_FILE_VERBS = ("enable", "disable", "mask", "unmask")
DISRUPTION_BY_VERB: dict[str, Disruption] = {"stop": "service", "restart": "service"}
RELOAD = run(("systemctl", "daemon-reload"), "Reload systemd's unit files (daemon-reload)")._replace(reloads=True)


def ensure_unit(builder: PlanBuilder, unit: UnitFile, text: str) -> bool:
    """Plan to write and enable a unit file as needed. Return whether a daemon-reload must follow."""
    wrote = ensure_file(builder, unit.path, text, unit.file, schedules=(DAEMON_RELOAD,))
    if not unit.enabled:
        builder.add(enable_managed(unit))
    return wrote


def remove_unit(builder: PlanBuilder, unit: UnitFile) -> bool:
    """Plan to remove a unit file and its link, if they exist. Return whether a daemon-reload must follow."""
    if unit.enabled:
        builder.add(remove(unit.link, f"Disable {unit.name}", schedules=(DAEMON_RELOAD,)))
    return ensure_absent(builder, unit.path, unit.file, schedules=(DAEMON_RELOAD,)) or unit.enabled


def enable_managed(unit: UnitFile) -> Step:
    """Return the step that enables a managed unit, with its link as an effect."""
    return without_systemd(control("enable", unit.name, effects=(Effect("file", unit.link),)))


def without_systemd(step: Step) -> Step:
    """Have systemctl change a unit's links itself. Recent versions of systemd would want a reload for every unit."""
    return step._replace(argv=tuple("--root=/" if word == "--no-reload" else word for word in step.argv))


def plan_daemon_reload(
    builder: PlanBuilder,
    systemd: Systemd,
    units: tuple[UnitFile, ...],
    due: bool,
    history: History,
    *,
    schedules: tuple[str, ...] = (),
    optional: bool = False,
) -> None:
    """Plan one daemon-reload if a file changed (`due`), a reload is pending, or one of `units` needs it.

    `schedules` has the follow-ups, such as a restart, for the case that only systemd knows of the change.
    The reload is `optional` if only the next boot needs the change.
    """
    if due or DAEMON_RELOAD in history.follow_ups or any(unit.behind for unit in units):
        builder.add(
            RELOAD._replace(
                optional=optional,
                disruption="service" if systemd.holds else "none",
                completes=(DAEMON_RELOAD,),
                schedules=schedules,
                effects=tuple(Effect("answers", command_line(reload_query(unit.name)), "no\n") for unit in units),
            )
        )


def control(
    verb: str,
    name: str,
    action: str = "",
    *,
    disruption: Disruption | None = None,
    barrier: bool = False,
    settle: float = 0.0,
    schedules: tuple[str, ...] = (),
    completes: tuple[str, ...] = (),
    tries: str = "",
    effects: tuple[Effect, ...] = (),
) -> Step:
    """Return the step that starts, restarts, stops, enables, disables, masks or unmasks a unit (named with its
    suffix).

    The step declares the unit's new state; `effects` adds to that. Stop and restart have the disruption `service` by
    default. Unit file verbs skip systemctl's implicit daemon-reload, so a caller that needs a mask to take effect
    now must schedule one.
    """
    options = ("--no-reload",) if verb in UNIT_FILE_VERBS else ()
    return run(
        ("systemctl", verb, *options, name),
        action or f"{verb.capitalize()} {name}",
        disruption=disruption or DISRUPTION_BY_VERB.get(verb, "none"),
        barrier=barrier,
        settle=settle,
        schedules=schedules,
        completes=completes,
        tries=tries,
        effects=(*_effects_of(verb, name), *effects),
    )._replace(interrupts=(name,) if verb == "restart" else ())


def reload_services(names: tuple[str, ...], action: str, *, completes: tuple[str, ...]) -> Step:
    """Return the step that makes running services read their configuration again."""
    return run(("systemctl", "reload", *names), action, completes=completes)


def queue_start(name: str) -> Step:
    """Return the step that starts a unit without waiting for it."""
    return run(("systemctl", "start", "--no-block", name), f"Start {name}")


def _effects_of(verb: str, name: str) -> tuple[Effect, ...]:
    """Return the effects of a verb on systemd's queries."""
    if verb in UNIT_FILE_VERBS:
        return _unit_file_effects(verb, name)
    if verb == "stop":
        return (Effect("fails", command_line(active_query(name)), "inactive\n"),)
    return (Effect("answers", command_line(active_query(name)), "active\n"),)


def _unit_file_effects(verb: str, name: str) -> tuple[Effect, ...]:
    """Return the effects of enable, disable, mask or unmask. The state of an unmasked unit cannot be predicted."""
    query = command_line(enabled_query(name))
    path = f"{ADMIN_UNIT_DIR}/{name}"
    if verb == "mask":  # an empty unit file is equivalent to a link to /dev/null
        return (Effect("fails", query, "masked\n"), Effect("file", path))
    if verb == "unmask":
        return (Effect("program", query, f"{name} is unmasked"), Effect("gone", path))
    if verb == "disable":
        return (Effect("fails", query, "disabled\n"),)
    return (Effect("answers", query, "enabled\n"),)


def slices_query(pattern: str) -> tuple[str, ...]:
    """Return the query that lists the active slices matching the pattern, one per line."""
    return ("systemctl", "list-units", "--type=slice", "--state=active", "--plain", "--no-legend", pattern)


def set_property_command(name: str, properties: tuple[str, ...]) -> tuple[str, ...]:
    """Return the command that sets properties of a running unit, such as "MemoryMax=1G", until the next boot."""
    return ("systemctl", "set-property", "--runtime", name, *properties)


def revert_command(name: str) -> tuple[str, ...]:
    """Return the command that removes a unit's overrides, without systemctl's implicit daemon-reload."""
    return ("systemctl", "--no-reload", "revert", name)
