# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the state of systemd units.

A prediction from a planned step (check mode) comes first, then files where they are conclusive, then systemctl. All
units probe services here, so each sees the steps of the units before it.
"""

from __future__ import annotations

from ...engine.host import Host
from ...errors import StepFailed
from .model import (
    ACTIVE_STATES,
    ADMIN_UNIT_DIR,
    GENERATED_DIR,
    PROBED_SERVICES,
    SYSTEMD_RUN_DIR,
    UNIT_DIRS,
    Service,
    Systemd,
    UnitFile,
    active_query,
    enabled_query,
    reload_query,
    show_query,
)

# Any other ActiveState is an error. Older versions of systemd print "unknown" for a missing unit.
STATES = (*ACTIVE_STATES, "inactive", "failed", "activating", "deactivating", "maintenance", "unknown")
ACTIVE_STATE = "ActiveState"
NEED_RELOAD = "NeedDaemonReload"

# The rest of the load path (systemd.unit(5), "Unit File Load Path"): systemd uses the first file that it finds.
DIRS_BEFORE_ETC = ("/etc/systemd/system.control", "/run/systemd/system.control", "/run/systemd/generator.early")
DIRS_AFTER_ETC = (
    "/etc/systemd/system.attached",
    "/run/systemd/system",
    "/run/systemd/system.attached",
    GENERATED_DIR,
)
TRANSIENT_DIR = "/run/systemd/transient"
USUAL_TARGETS = {"service": "multi-user.target", "socket": "sockets.target", "timer": "timers.target"}

CDI_DIR = "/etc/cdi"  # each hold has a bcd-*.json here


def probe_systemd(host: Host) -> Systemd:
    """Read whether systemd is PID 1 and whether holds exist."""
    return Systemd(host.exists(SYSTEMD_RUN_DIR), has_holds(host))


def probe_unit_file(host: Host, name: str, wanted_by: str, ask: bool = False) -> UnitFile:
    """Read a unit file that bcd manages. With `ask`, also query systemd for NeedDaemonReload."""
    bare = UnitFile(name, wanted_by)
    return bare._replace(
        file=host.file(f"{ADMIN_UNIT_DIR}/{name}"),
        enabled=host.file(bare.link) is not None,
        behind=ask and needs_reload(host, name),
    )


def probe_service(host: Host, name: str) -> Service:
    """Read a service's state, without running systemctl if it is not installed."""
    if not has_unit(host, name):
        return Service()
    active = unit_state(host, name) if host.exists(SYSTEMD_RUN_DIR) else ""
    return Service("loaded", active=active, enabled=enablement_of(host, name))


def has_unit(host: Host, name: str) -> bool:
    """Whether a package, an administrator or bcd has installed a unit file of that name."""
    return any(host.exists(f"{directory}/{name}") for directory in UNIT_DIRS)


def has_holds(host: Host) -> bool:
    """Whether containers hold GPUs through bcd's CDI files."""
    return any(name.startswith("bcd-") and name.endswith(".json") for name in host.names(CDI_DIR))


def has_scopes(host: Host) -> bool:
    """Whether a container, a guest or a job runs in a scope, whose device rules a daemon-reload applies again."""
    return any(name.endswith(".scope") and not name.startswith("session-") for name in host.names(TRANSIENT_DIR))


def unit_state(host: Host, name: str) -> str:
    """Return a unit's ActiveState: active, inactive, failed, activating ...

    Raises StepFailed if systemd does not answer, because no answer does not mean that the unit is stopped.
    """
    query = active_query(name)
    if host.predicts_output(query):
        return host.ask(query).out.strip()
    return active_state(host, name)


def is_active(host: Host, name: str) -> bool:
    """Whether a unit is running. None is if systemd is not PID 1."""
    return host.exists(SYSTEMD_RUN_DIR) and unit_state(host, name) in ACTIVE_STATES


def enablement_of(host: Host, name: str) -> str:
    """Return the output of is-enabled for an installed unit: enabled, disabled, static, masked ..."""
    query = enabled_query(name)
    if host.predicts_output(query):
        return host.ask(query).out.strip()

    if _has_usual_link(host, name):
        return "enabled"
    return host.ask(query).out.strip()


def active_state(host: Host, name: str) -> str:
    """Return a unit's actual ActiveState, ignoring predictions. Raises StepFailed if systemd does not answer."""
    return _show(host, name)[ACTIVE_STATE]


def _show(host: Host, name: str) -> dict[str, str]:
    """Return a unit's ActiveState and NeedDaemonReload, from the query that all PROBED_SERVICES share if possible."""
    names = (
        tuple(candidate for candidate in PROBED_SERVICES if has_unit(host, candidate))
        if name in PROBED_SERVICES
        else ()
    )
    query = show_query(names if name in names else (name,))
    answer = host.ask(query)
    units = [_properties(block) for block in answer.out.split("\n\n")]
    is_complete = answer.rc == 0 and len(units) == len(query) - query.index("--") - 1
    if not is_complete or not all(
        unit.get(ACTIVE_STATE) in STATES and unit.get(NEED_RELOAD) in ("yes", "no") for unit in units
    ):
        output = " ".join(f"{answer.out} {answer.err}".split()) or "nothing"
        raise StepFailed(
            f"{' '.join(query)} exited with {answer.rc} and printed {output}. Check that systemd is responding."
        )
    return units[query.index(name) - query.index("--") - 1]


def _properties(block: str) -> dict[str, str]:
    """Parse `Property=value` lines."""
    pairs = (line.partition("=") for line in block.splitlines())
    return {key: value for key, _sign, value in pairs}


def needs_reload(host: Host, name: str) -> bool:
    """Whether systemd has loaded another version of a unit than the one on disk."""
    query = reload_query(name)
    if host.predicts_output(query):
        return host.ask(query).out.strip() == "yes"
    return _show(host, name)[NEED_RELOAD] == "yes"


def _has_usual_link(host: Host, name: str) -> bool:
    """Whether files alone prove that is-enabled prints "enabled": the unit has its own file, and the usual link."""
    target = USUAL_TARGETS.get(name.rpartition(".")[2], "")
    if not target or host.link(f"{ADMIN_UNIT_DIR}/{target}.wants/{name}") is None:
        return False
    for directory in (*DIRS_BEFORE_ETC, TRANSIENT_DIR, ADMIN_UNIT_DIR, *DIRS_AFTER_ETC, *UNIT_DIRS[1:]):
        path = f"{directory}/{name}"
        if host.link(path) is not None:  # a mask or an alias
            return False
        if host.exists(path):  # an empty file is a mask too
            return directory in UNIT_DIRS and bool(host.read(path))
    return False
