# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The doctor's checks that the NVIDIA driver survives system updates, and their probe."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator

from ....engine.host import Host
from ....engine.unit_names import NVIDIA_DRIVER
from ....formats.text import join_first
from ....nvidia.driver import library_version
from ....nvidia.packages.companions import driver_names
from ....nvidia.packages.names import PIN, driver_globs
from ....system.distribution import distribution
from ....system.packages.probe import probe_packages
from ....system.packages.unattended import find_upgrader
from .state import OK, WARNING, CheckResult, Snapshot, Upgrades


def probe_upgrades(host: Host) -> Upgrades:
    """Find the installed driver's packages that an unattended upgrade may replace."""
    version = library_version(host)
    upgrader = find_upgrader(host) if version and distribution(host).is_known else None
    if upgrader is None:
        return Upgrades()
    installed = probe_packages(host, driver_globs(distribution(host)), NVIDIA_DRIVER).installed
    driver = [installed[name] for name in driver_names(installed, version or "") if not name.startswith(PIN)]
    exposed = sorted(package.name for package in driver if not package.held and upgrader.may_upgrade(package.name))
    return Upgrades(upgrader.name, tuple(exposed)) if driver else Upgrades()


def kernel_updates(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Check that no kernel waits for a locked driver."""
    if snapshot.waiting_kernel:
        yield CheckResult(WARNING, snapshot.waiting_kernel)


def driver_branch(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Check that the driver's branch still gets fixes."""
    if snapshot.ended_branch:
        yield CheckResult(WARNING, snapshot.ended_branch)


def driver_upgrades(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Check that no unattended upgrade can replace the driver's libraries under the loaded module."""
    service, exposed = snapshot.upgrades
    if exposed:
        yield CheckResult(
            WARNING,
            f"{service} could replace the NVIDIA driver ({join_first(exposed, 3)}), and new GPU programs would "
            "then fail until a reboot. Set hold: true on the nvidia-driver unit.",
        )
    elif service:
        yield CheckResult(OK, f"The NVIDIA driver's packages are locked or excluded from {service}.")


def next_kernel(snapshot: Snapshot) -> Iterator[CheckResult]:
    """Check that the next boot will work, also after the boot menu is generated again."""
    boot = snapshot.next_boot
    if boot.problems:
        yield CheckResult(WARNING, boot.warning)
    elif boot.has_module:
        yield CheckResult(OK, f"The next kernel, {boot.release}, has the NVIDIA module.")
    if problems := snapshot.new_menu.message:
        yield CheckResult(WARNING, f"A new boot menu would make a broken kernel the default. {problems}")


UPGRADE_CHECKS: dict[str, Callable[[Snapshot], Iterable[CheckResult]]] = {
    "driver-branch": driver_branch,
    "driver-upgrades": driver_upgrades,
    "driver-locks": lambda snapshot: (CheckResult(WARNING, warning) for warning in snapshot.driver_locks),
    "kernel-updates": kernel_updates,
    "next-kernel": next_kernel,
    "old-kernels": lambda snapshot: (CheckResult(WARNING, warning) for warning in snapshot.old_kernels),
}
