# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""systemd's directories, records for units and services, and the systemctl queries.

Effects identify a query by its exact command line, so planners and probes must both build it here. `active_query`,
`enabled_query` and `reload_query` each name one fact. A step that changes the fact declares the new output, and a
probe uses that prediction first. Otherwise one `show_query` covers all services of a pass. It omits UnitFileState,
which dates from when systemd loaded the unit, whereas is-enabled reads the disk.
"""

from __future__ import annotations

from typing import NamedTuple

from ...engine.file_steps import file_matches
from ...engine.observations import File

SYSTEMD_RUN_DIR = "/run/systemd/system"  # exists if and only if systemd is PID 1
SYSTEM_STATE_QUERY = ("systemctl", "is-system-running")
ADMIN_UNIT_DIR = "/etc/systemd/system"
VENDOR_UNIT_DIR = "/usr/lib/systemd/system"
GENERATED_DIR = "/run/systemd/generator"
# The directories of administrators' and packages' units, in order of precedence.
UNIT_DIRS = (ADMIN_UNIT_DIR, "/usr/local/lib/systemd/system", VENDOR_UNIT_DIR, "/lib/systemd/system")
ACTIVE_STATES = ("active", "reloading", "refreshing")
# The services that units probe. One query covers all of these that are installed.
PROBED_SERVICES = (
    "bcd-mig.service",
    "bcd-mps.service",
    "containerd.service",
    "crio.service",
    "docker.service",
    "kubelet.service",
    "nvidia-fabricmanager.service",
    "nvidia-persistenced.service",
    "power-profiles-daemon.service",
    "tuned.service",
)

DAEMON_RELOAD = "daemon-reload"  # the name of the follow-up


class Systemd(NamedTuple):
    """Whether systemd manages this host, and whether containers hold GPUs through bcd's CDI files."""

    running: bool
    holds: bool = False


class UnitFile(NamedTuple):
    """A unit file that bcd manages. `behind` is systemd's NeedDaemonReload: it has loaded another version."""

    name: str  # "dev-hugepages1G.mount"
    wanted_by: str  # "sysinit.target"
    file: File | None = None
    enabled: bool = False
    behind: bool = False

    @property
    def path(self) -> str:
        """The path of the unit file."""
        return f"{ADMIN_UNIT_DIR}/{self.name}"

    @property
    def link(self) -> str:
        """The link that enables it."""
        return f"{ADMIN_UNIT_DIR}/{self.wanted_by}.wants/{self.name}"

    def is_kept(self, text: str) -> bool:
        """Whether the file has this text, is enabled, and is the version that systemd has loaded."""
        return file_matches(self.file, text) and self.enabled and not self.behind


class Service(NamedTuple):
    """The state of a service. `load` is "loaded", or "not-found" if there is no such unit.

    `active` is the output of is-active (active, inactive, failed, activating ...) and `enabled` that of is-enabled
    (enabled, disabled, static, masked ...).
    """

    load: str = "not-found"
    active: str = "inactive"
    enabled: str = ""

    @property
    def runs(self) -> bool:
        """Whether the service is running."""
        return self.active in ACTIVE_STATES

    @property
    def is_masked(self) -> bool:
        """Whether the service is masked, permanently or until the next boot."""
        return self.enabled.startswith("masked")


def active_query(name: str) -> tuple[str, ...]:
    """Return the query that prints a unit's state and exits with 0 if it is active. `name` includes the suffix."""
    return ("systemctl", "is-active", name)


def enabled_query(name: str) -> tuple[str, ...]:
    """Return the query that prints whether a unit starts at boot."""
    return ("systemctl", "is-enabled", name)


def reload_query(name: str) -> tuple[str, ...]:
    """Return the query that prints "yes" if the loaded unit differs from its file, and "no" otherwise."""
    return property_query(name, "NeedDaemonReload")


def property_query(name: str, keys: str) -> tuple[str, ...]:
    """Return the query that prints the values of the properties in `keys`, which commas separate."""
    return ("systemctl", "show", f"--property={keys}", "--value", name)


def show_query(names: tuple[str, ...], keys: str = "ActiveState,NeedDaemonReload") -> tuple[str, ...]:
    """Return the query for several units. It prints `Property=value` lines, with an empty line between units."""
    return ("systemctl", "show", f"--property={keys}", "--", *names)


def dependents_query(name: str) -> tuple[str, ...]:
    """Return the query for the units that systemd restarts with this one."""
    return property_query(name, "RequiredBy,BoundBy,ConsistsOf")


def launch_query(name: str) -> tuple[str, ...]:
    """Return the query for a service's command line, process and environment."""
    return ("systemctl", "show", "--property=ExecStart,MainPID,Environment,EnvironmentFiles", name)


def exit_time_query(name: str) -> tuple[str, ...]:
    """Return the query for when a service's main process last exited, in monotonic microseconds (0 for never)."""
    return property_query(name, "ExecMainExitTimestampMonotonic")
