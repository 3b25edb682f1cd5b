# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Lift bcd's package locks, except those without which the next system update would break the host.

Fabric Manager and a prebuilt module work with one driver version. Unlocked, an update moves them all together. If
something keeps one of them back, the others have to stay locked too, and bcd's locks become the site's.
"""

from __future__ import annotations

import re

from ...engine.file_steps import ensure_file
from ...engine.host import Host
from ...engine.plan import History, Plan, PlanBuilder, Question
from ...engine.state_files import StateFiles
from ...engine.unit_names import CONTAINER_TOOLKIT
from ...errors import Refused
from ...formats.playbook_commands import COMMAND, IF_NEEDED
from ...formats.text import join_first
from ...nvidia.driver import library_version
from ...nvidia.packages import companions, kernel_lock
from ...nvidia.packages.companions import FABRIC
from ...nvidia.packages.globs import package_globs
from ...nvidia.packages.names import PIN
from ...system.distribution import distribution
from ...system.packages import locks
from ...system.packages.install import unlock
from ...system.packages.model import Lock, Packages
from ...system.systemd.boot import starts_at_boot
from ...units.k8s_join.packages.state import DEFAULT_SOURCE, HELD_FILE
from ...units.nvidia_driver.pinning import exact_pin_advice, is_exact_pin
from ...units.nvidia_driver.target import branch_of
from .files import FABRIC_START

MAX_NAMED = 3


def plan_locks(host: Host) -> Plan:
    """Plan to lift the locks, with notes on what follows. Raises Refused if the host would break either way."""
    history = History(applied=StateFiles(host).applied())
    while True:
        builder = PlanBuilder()
        try:
            _plan(builder, host, history)
        except Question as question:
            history = history._replace(answers={**history.answers, question.ask: host.answer(question.ask)})
        else:
            return builder.plan()


def _plan(builder: PlanBuilder, host: Host, history: History) -> None:
    recorded = [lock.name for unit in (locks.FILE.read(host) or {}).values() for lock in unit]
    of_kubernetes = HELD_FILE.read(host) or ()
    if not (recorded or of_kubernetes or history.applied) or not distribution(host).is_known:
        return
    names = (*package_globs(host), *companions.GLOBS, f"{PIN}*", "linux-*", "kernel*", *recorded, *of_kubernetes)
    packages = locks.packages_with_locks(host, tuple(dict.fromkeys(names)), CONTAINER_TOOLKIT)
    of_toolkit = locks.locks_of(CONTAINER_TOOLKIT, packages, history)
    of_driver = [lock for lock in locks.managed_locks(packages, history) if lock not in of_toolkit]
    of_kubelet = [lock for lock in locks.existing_locks(packages) if lock.name in of_kubernetes]

    lifted = list(of_toolkit)
    if of_driver and (reason := _why_driver_stays(packages, history, of_driver, library_version(host))):
        _keep(builder, packages, of_driver, reason)
    elif of_driver:
        lifted += of_driver
        _keep_fabric_enabled(builder, host, packages)
        builder.note(_updates_note(packages))
    if of_kubelet and not re.search(r"v1\.\d+", host.read(DEFAULT_SOURCE.path(packages.manager)) or ""):
        _keep(builder, packages, of_kubelet, "their source may offer a newer minor release than the cluster has")
    else:
        lifted += of_kubelet
    unlock(builder, packages, history, tuple(lifted))


def _updates_note(packages: Packages) -> str:
    """Replacing a pin takes a download, and an uninstall needs no repository."""
    exact = next(filter(is_exact_pin, packages.installed), "")
    if exact:
        return exact_pin_advice(exact, branch_of(exact.removeprefix(PIN)))
    return "A system update can now change the driver, after which CUDA fails until the next reboot."


def _keep_fabric_enabled(builder: PlanBuilder, host: Host, packages: Packages) -> None:
    """Have the boot start Fabric Manager if its package disables it at an update, which bcd has undone so far."""
    scripts = (f"/var/lib/dpkg/info/{package.name}.prerm" for package in FABRIC.installed(packages.installed))
    is_disabled_by_update = any(re.search(r"systemctl.* disable", host.read(script) or "") for script in scripts)
    if is_disabled_by_update and starts_at_boot(host, locks.FABRIC_MANAGER_SERVICE):
        text = f"[Unit]\nWants={locks.FABRIC_MANAGER_SERVICE}\n"
        ensure_file(builder, FABRIC_START, text, host.file(FABRIC_START))


def _keep(builder: PlanBuilder, packages: Packages, kept: list[Lock], reason: str) -> None:
    command = locks.unlock_command(packages, tuple(dict.fromkeys(lock.name for lock in kept)))
    builder.note(f"Some package locks stay, and are now yours, because {reason}. To lift them, run: {command}")


def _why_driver_stays(packages: Packages, history: History, own: list[Lock], version: str | None) -> str:
    """Return why the locks of the driver, Fabric Manager and the kernel stay, or "". Raises Refused."""
    if version is None:
        return ""
    installed = packages.installed
    locked = {lock.name for lock in own}
    fabric = [package.name for package in FABRIC.installed(installed)]
    locks_fabric = bool(locked.intersection(fabric))
    if locks_fabric and not FABRIC.matching(installed, version):
        raise Refused(
            f"Fabric Manager has yet to follow the driver to {version}, which only bcd does. Run {COMMAND}reboot -e "
            f"{IF_NEEDED}, then converge."
        )
    driver = _driver_packages(packages, version)
    if by_site := _locked_by_site(packages, history, [*driver, *fabric]):
        reason = f"they have to move together with {join_first(by_site, MAX_NAMED)}, which you have locked"
    elif locks_fabric and _have_different_branches(packages, driver, version):
        reason = "an update would take the driver and Fabric Manager to different branches"
    else:
        return ""
    is_driver_locked = locked.intersection(driver) or all(installed[name].held for name in driver)
    if locks_fabric and not is_driver_locked:
        raise Refused(
            f"Without bcd, Fabric Manager and the driver both need locks, because {reason}. Converge nvidia-driver "
            "with hold: true first. Those locks then stay."
        )
    return reason


def _driver_packages(packages: Packages, version: str) -> list[str]:
    """Return the names of the driver's own packages, without companions such as Fabric Manager."""
    installed = packages.installed
    others = {package.name for companion in companions.COMPANIONS for package in companion.installed(installed)}
    return [name for name in companions.driver_names(installed, version) if name not in others]


def _locked_by_site(packages: Packages, history: History, names: list[str]) -> list[str]:
    """Return the packages that the site has locked, among these and the kernel that a prebuilt module ties to them."""
    tied = list(names)
    if kernel_lock.is_prebuilt(packages.installed):
        tied += [name for name in packages.installed if kernel_lock.selects_kernel(name, packages)]
    locked = locks.foreign_locks(packages, history, dict.fromkeys(tied, ""))
    return [name for name in locked if name in tied]


def _have_different_branches(packages: Packages, driver: list[str], version: str) -> bool:
    """Return whether its name keeps only one of the two on its branch. A dnf stream or NVIDIA's pin keeps both."""
    if packages.manager.startswith("dnf") or any(name.startswith(PIN) for name in packages.installed):
        return False
    branch = re.compile(rf"-({version.partition('.')[0]}|G0\d)(-|$)")
    fabric = [package.name for package in FABRIC.versioned(packages.installed)]
    return any(map(branch.search, driver)) != any(map(branch.search, fabric))
