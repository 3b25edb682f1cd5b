# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""On patch day, update every package that is not locked. The reboot that follows restarts the services."""

from __future__ import annotations

import re
from typing import Any

from ...engine.host import Host
from ...engine.package_lock import WAIT_SECONDS
from ...engine.step import run
from ...errors import StepFailed, sentence
from ...nvidia.driver import library_version
from ...nvidia.kernel_lock import DKMS
from ...nvidia.package_lineage import SIGNED_MODULES
from ...system.boot.reboot_causes import newest_kernel
from ...system.distribution import distribution
from ...system.packages.apt import CONFIGURE
from ...system.packages.backends import backend_for
from ...system.packages.model import Packages, Transaction
from ...system.packages.preview import SERVICES
from ...system.packages.probe import probe_packages
from ...system.packages.repair import DPKG_FAILED
from ...system.packages.upgrade import upgrade_for
from ...system.systemd.steps import REEXECUTE, restart_if_active
from ...system.updates import Updates, Versions

TIMEOUT = 7200.0  # seconds for months of updates, with a DKMS build for each kernel
# systemctl then ignores the starts and stops of the packages' scripts. Unlike a policy-rc.d, this also covers rpm, and
# a kill leaves nothing behind.
WITHOUT_RESTARTS = ("env", "SYSTEMD_OFFLINE=1")
# An update may remove one of these packages only if it brings another of the same pattern.
PROTECTED = (
    re.compile(f"{DKMS.pattern}|{SIGNED_MODULES}.*|a?kmod-nvidia(-open)?|nvidia-.*-kmp-.*"),
    re.compile(r"libnvidia-compute.*|libcuda1|nvidia-driver-cuda-libs|nvidia-compute-G0\d"),
    re.compile(r"nvidia-utils-.*|nvidia-smi|nvidia-driver(-cuda)?|nvidia-compute-utils-G0\d"),
    re.compile(r"nvidia-container-toolkit"),
    *SERVICES.values(),
)
USE_OWN_TASKS = "Turn bcd_reboot_update_system off for this host, and update it in bcd_reboot_patch_tasks."


def update_system(host: Host, only_checks: bool, refreshes: bool = True) -> dict[str, Any]:
    """Return `changed` and a sentence on the `update`. A check only refreshes the index. Raises StepFailed."""
    _require_package_manager(host)
    observed = _probe(host)
    if refreshes:
        host.apply(run(upgrade_for(observed.manager).refresh, "Refresh the package index"))
    if only_checks:
        _require_safe_update(host, observed)
        return {"changed": False, "update": "", "updates": _read_installed(host)}

    try:
        _install(host, observed)
    finally:
        updated = _probe(host)
        _restart_essential_services(host, observed, updated)
    return {
        "changed": updated.installed != observed.installed,
        "update": _describe(observed, updated),
        "updates": _read_installed(host),
    }


def _read_installed(host: Host) -> Updates:
    versions = Versions(kernel=newest_kernel(host), driver=library_version(host) or "")
    return Updates(changes=[], left_out=[], versions=versions, warnings=[])


def _require_package_manager(host: Host) -> None:
    system = distribution(host)
    if system.image:
        raise StepFailed(f"The host is updated with {system.image}, and bcd creates no deployments. {USE_OWN_TASKS}")
    if not system.is_known:
        raise StepFailed(f"bcd does not support the package manager of {system.words}. {USE_OWN_TASKS}")


def _probe(host: Host) -> Packages:
    return probe_packages(host, ("*",), "bcd_reboot_update_system")


def _require_safe_update(host: Host, observed: Packages) -> None:
    """Raise StepFailed if the update cannot be resolved or removes a protected package."""
    upgrade = upgrade_for(observed.manager)
    transaction = upgrade.parse(host.ask(upgrade.preview, timeout=WAIT_SECONDS))
    if transaction.problem:
        raise StepFailed(f"{observed.manager} cannot resolve the update: {sentence(transaction.problem)}")
    if lost := _lost_packages(observed, transaction):
        raise StepFailed(
            f"The update would remove {', '.join(lost)}. Fix the package sources, or keep that part of the update "
            f"back with `{_lock_command(observed, lost)}`."
        )


def _lock_command(observed: Packages, names: list[str]) -> str:
    backend = backend_for(observed.manager)
    command = " ".join(backend.hold(tuple(observed.installed[name] for name in names)))
    if backend.locker and backend.locker not in observed.installed:
        return f"dnf -y install {backend.locker} && {command}"
    return command


def _lost_packages(observed: Packages, transaction: Transaction) -> list[str]:
    """Return the protected packages that the transaction removes without a replacement."""
    incoming = [package.name for package in transaction.incoming]
    outgoing = [name for name in transaction.outgoing if name in observed.installed]  # without 32-bit libraries
    lost: list[str] = []
    for pattern in PROTECTED:
        if not any(map(pattern.fullmatch, incoming)):
            lost += filter(pattern.fullmatch, outgoing)
    return sorted(lost)


def _install(host: Host, observed: Packages) -> None:
    if observed.journal:  # apt refuses to run. What dpkg cannot configure yet, the update completes or replaces.
        repair = (*WITHOUT_RESTARTS, *CONFIGURE)
        host.apply(run(repair, "Finish the interrupted dpkg run", ok=(0, DPKG_FAILED), timeout=TIMEOUT))
    upgrade = upgrade_for(observed.manager)
    statuses = backend_for(observed.manager).installed_ok
    for _round in range(upgrade.rounds):
        _require_safe_update(host, _probe(host))
        host.apply(run((*WITHOUT_RESTARTS, *upgrade.command), "Install the updates", ok=statuses, timeout=TIMEOUT))


def _restart_essential_services(host: Host, before: Packages, after: Packages) -> None:
    """Restart systemd and sshd if they were updated, which ends no service and no login.

    Both start helpers from disk that may not work with the old process, and the host must stay reachable.
    """
    sshd = "ssh.service" if before.manager == "apt" else "sshd.service"
    restarts = {"systemd": REEXECUTE, "openssh-server": restart_if_active(sshd)}
    for name, restart in restarts.items():
        package = after.installed.get(name)
        if package and package.whole and package != before.installed.get(name):
            host.apply(restart)


def _describe(before: Packages, after: Packages) -> str:
    count = sum(package != before.installed.get(name) for name, package in after.installed.items())
    summary = f"Updated or installed {count} {'package' if count == 1 else 'packages'}"
    if removed := sorted(before.installed.keys() - after.installed.keys()):
        summary += f", and removed {', '.join(removed)}"
    return summary
