# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The doctor's check for video and graphics packages that a driver change by release 1.1.0 or earlier removed."""

from __future__ import annotations

from ....engine.host import Host
from ....engine.unit_names import NVIDIA_DRIVER
from ....nvidia.driver import library_version
from ....nvidia.packages.lineage import stem_of
from ....nvidia.packages.names import COMPONENTS, component_packages
from ....system.distribution import distribution
from ....system.packages.model import upstream
from ....system.packages.probe import probe_packages
from .state import WARNING, CheckResult

LOGS = "/var/log/apt"  # logrotate keeps a year of history, compressed
BY_BCD = "DPkg::Lock::Timeout=120 install"  # in the command line of every release
# Only these parts are read, since other command lines may have a proxy's password.
HISTORY_QUERY = ("zgrep", "-ohE", f"^Start-Date|{BY_BCD}|^(Install|Remove): .*nvidia.*")


def probe_lost_components(host: Host) -> tuple[str, ...]:
    """Return the components that one of bcd's apt transactions removed without a successor, if they are still gone."""
    logs = [f"{LOGS}/{name}" for name in host.names(LOGS) if name.startswith("history.log")]
    version = library_version(host)
    if not logs or version is None:
        return ()
    removed: set[str] = set()
    for entry in host.ask((*HISTORY_QUERY, *logs)).out.split("Start-Date"):
        if BY_BCD in entry:
            installs, _label, removals = entry.partition("Remove:")
            removed |= _stems(removals) - _stems(installs)
    if not removed:
        return ()
    installed = probe_packages(host, ("*nvidia*",), NVIDIA_DRIVER).installed  # old 32-bit libraries may be left
    removed -= {stem_of(name) for name, package in installed.items() if upstream(package.version) == version}
    return tuple(name for name in COMPONENTS if component_packages(distribution(host), [name])[0] in removed)


def _stems(packages: str) -> set[str]:
    """Return the stems in a list such as "libnvidia-gl-570:amd64 (570.172.08-1), ..."."""
    return {stem_of(word.partition(":")[0]) for word in packages.split()}


def lost_components(components: tuple[str, ...]) -> list[CheckResult]:
    """Check that no driver change has cost the host a component."""
    if not components:
        return []
    listed = ", ".join(components)
    message = (
        f"An earlier driver change by bcd removed these components of the driver: {listed}. To restore them, set "
        f"components: [{listed}] on the nvidia-driver unit and converge the host."
    )
    return [CheckResult(WARNING, message)]
