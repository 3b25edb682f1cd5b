# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The driver of an LXC guest. The kernel module is the hypervisor's, and the guest has only its libraries.

bcd installs nothing there, because most packages of the libraries depend on a module. It checks that the two match,
and locks the libraries, since any update would end that.
"""

from __future__ import annotations

from ...engine.plan import History, Plan, PlanBuilder
from ...engine.unit_names import NVIDIA_DRIVER as UNIT
from ...errors import Refused
from ...nvidia.packages.companions import driver_names
from ...system.packages.locks import unlock_command
from .choice import Installation
from .foreign import OF_HYPERVISOR
from .packages import plan_holds
from .settings import Settings
from .state import State, target_of
from .unlocking import unlock_driver


def plan_guest(settings: Settings, observed: State, installation: Installation, history: History) -> Plan:
    """Plan the locks of a guest whose GPU works, or else wait. Raise Refused for another driver than the loaded one."""
    builder = PlanBuilder()
    loaded = observed.loaded
    if loaded is None:
        builder.wait_for_site(
            f"{UNIT}: {OF_HYPERVISOR} It is not loaded.\nLoad it there, and restart this guest.", in_spec="progressing"
        )
        return builder.plan()
    target, _notes = target_of(settings, observed)
    if not target.accepts(*loaded):
        raise Refused(
            f"{UNIT}: Cannot change driver {loaded.version} ({loaded.flavour}) to {target.description}. "
            f"{OF_HYPERVISOR} Change it there, or set branch to auto without version and open."
        )
    builder.advise(f"{OF_HYPERVISOR} bcd only locks the libraries' packages, unless hold is false.")
    if observed.library != loaded.version:
        builder.wait_for_site(_describe_mismatch(installation, loaded.version))
    elif settings.hold is False:
        unlock_driver(builder, installation.packages, history)
    else:
        plan_holds(builder, target._replace(hold=True), installation, history)
    return builder.plan()


def _describe_mismatch(installation: Installation, version: str) -> str:
    library = installation.library
    packages = installation.packages
    found = f"its libraries are {library}" if library else "it has no libraries"
    fix = f"Install those of {version} from packages, or with NVIDIA's .run file and --no-kernel-modules."
    names = driver_names(packages.installed, library) if library else ()
    if locked := tuple(name for name in names if packages.installed[name].held):
        fix += f" First unlock the old ones: {unlock_command(packages, locked)}"
    return f"{UNIT}: This LXC guest uses the hypervisor's driver {version}, but {found}.\n{fix}"
