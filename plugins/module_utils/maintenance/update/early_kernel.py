# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Install an update's kernel, and so build its modules, while the host still serves. Undo that if no update follows.

Only the packages that belong to that one kernel go first. Its metapackages move with the rest of the update, because an
undo that took them along would end the host's kernel updates.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import NamedTuple

from ...engine.host import Host
from ...engine.package_lock import WAIT_SECONDS
from ...engine.step import remove, run
from ...errors import BadUpdate, Locked, StepFailed
from ...nvidia.driver import library_version
from ...nvidia.next_boot.builders import dkms_sources, failed_dkms_log
from ...nvidia.packages.kernel_lock import selects_kernel
from ...system.boot.next_kernel import next_kernel
from ...system.boot.reboot_causes import MARKERS
from ...system.kernel.modules import running_release
from ...system.maintenance.early_kernel import FILE, EarlyKernel
from ...system.maintenance.updates import Change, Versions
from ...system.packages import dnf
from ...system.packages.apt import CONFIGURE
from ...system.packages.backends import backend_for
from ...system.packages.inventory import installed_by_architecture
from ...system.packages.kernels import keep_all_kernels, kernel_releases, number_in, removal_command
from ...system.packages.model import Package, Packages, Transaction, Wanted, name_equals_version
from ...system.packages.probe import query_database
from ...system.packages.upgrade import TIMEOUT, Upgrade, upgrade_for
from ...system.packages.upgrade_resolver import WITHOUT_EXCLUDES, resolver_for
from .exclusions import kernel_packages
from .reading import changes_between
from .system import probe_all

MODULES = re.compile(r"dkms|kmod-(?!libs)|-kmp-")  # in the name of a package that has kernel modules, or builds them
REQUEST = "/run/reboot-required"
REQUESTERS = f"{REQUEST}.pkgs"  # each package that asks for the reboot adds its name
REBOOT_FILES = (*MARKERS, REQUESTERS)
# apt also upgrades the installed packages of the same source, which on Debian include the kernel's metapackages.
WITHOUT_SIBLINGS = ("-o", "APT::Get::Upgrade-By-Source-Package=false")
APT_OPTIONS = (*WITHOUT_SIBLINGS, "--no-install-recommends", "--no-remove", "--mark-auto")


class Installation(NamedTuple):
    """The transaction that installs a kernel alone."""

    release: str
    command: Upgrade
    packages: Sequence[Package]  # the new ones


def find_installation(host: Host, observed: Packages, update: Transaction, after: Versions) -> Installation | None:
    """Return how to install the update's kernel first, or None if it has none or the kernel needs more of the update.

    `after` are the host's versions after the update.
    """
    release = after["kernel"]
    is_new = release in kernel_releases(observed, update.installed) and not host.exists(f"/boot/vmlinuz-{release}")
    is_intact = not observed.journal and all(package.whole for package in observed.installed.values())
    if not (is_new and is_intact) or after["driver"] != (library_version(host) or ""):
        return None
    packages = _versioned_packages(observed, update, release)
    if any(MODULES.search(package.name) for package in set(update.incoming).difference(packages)):
        return None  # the installed modules may not fit the kernel
    command = _command(observed.manager, packages)
    alone = resolver_for(host, observed, command).resolve().transaction
    # Debian 12 has one linux-kbuild for all its kernels, which the new headers need at their version.
    tools = [package for package in kernel_packages(update.upgraded + update.installed) if package not in packages]
    others = set(alone.incoming).difference(packages, (it for it in tools if not selects_kernel(it.name, observed)))
    if alone.problem or alone.removed or alone.obsoleted or others:
        return None
    return Installation(release, command, packages)


def _versioned_packages(observed: Packages, update: Transaction, release: str) -> list[Package]:
    """Return the update's packages that install beside those of other kernels, with any prebuilt module."""
    if observed.manager == "apt":
        return [package for package in update.installed if number_in(package.name) == number_in(f"-{release}")]
    parts = kernel_packages(update.installed)
    return [it for it in update.installed if it in parts or it.name.startswith("kmod-") or "-kmp-" in it.name]


def _command(manager: str, packages: Sequence[Package]) -> Upgrade:
    """Use the update's index and downloads, and leave the downloads in place for it."""
    upgrade = upgrade_for(manager)
    specs = [name_equals_version(Wanted(package.name, package.version)) for package in packages]
    if manager == "apt":
        return upgrade._replace(action=(*APT_OPTIONS, "install", *specs))
    if manager == "zypper":
        return upgrade._replace(action=("install", "--no-recommends", "--auto-agree-with-licenses", *specs))
    # The update itself lifts bcd's lock on the kernel, and the old kernels are gone already.
    options = (*WITHOUT_EXCLUDES[manager], *keep_all_kernels(manager).options, "--setopt=install_weak_deps=False")
    specs = [dnf.spec(package.name, package.version) for package in packages]
    return upgrade._replace(action=(*upgrade.keep_cache, *options, "install", *specs))


def install(host: Host, installation: Installation, removals: Sequence[Change]) -> None:
    """Install the kernel, and record it with the `removals` of old ones.

    Raises BadUpdate, and leaves it to `undo`. Any other StepFailed says nothing about the kernel.
    """
    before = installed_by_architecture(host, probe_all(host))
    record = EarlyKernel(
        release=installation.release,
        packages=[{"name": package.name, "version": package.version} for package in installation.packages],
        default=next_kernel(host) or "",
        markers=_absent_markers(host),
    )
    FILE.save(host, record)
    command = installation.command
    step = run(command.command, f"Install kernel {record.release}", ok=command.ok, timeout=TIMEOUT)
    try:
        host.act(step._replace(in_background=True))
    except Locked:
        FILE.save(host, None)
        raise
    except StepFailed as error:
        _withdraw_request(host, record)
        raise BadUpdate(error.cause, fix=error.fix) from None
    _withdraw_request(host, record)
    changes = changes_between(before, installed_by_architecture(host, probe_all(host)))
    FILE.save(host, record._replace(markers=[], changes=[*changes, *removals]))


def undo(host: Host) -> dict[str, object]:
    """Remove the recorded kernel. Return `changed`, whether it `is_kept`, and the logs of its `failed_builds`.

    A kernel that has booted since, or that another installer has made a package depend on, stays. Raises StepFailed.
    """
    record = FILE.read(host)
    if record is None:
        return {"changed": False, "is_kept": False, "failed_builds": []}
    logs = [log for source in dkms_sources(host) if (log := failed_dkms_log(host, record.release, source))]
    manager = probe_all(host).manager
    packages = _present_packages(host, manager, record)
    is_removable = running_release(host) != record.release and _can_remove(host, manager, packages)
    if is_removable:
        record = record._replace(markers=[*record.markers, *_absent_markers(host)])
        try:
            _remove(host, manager, packages, record)
        finally:
            _withdraw_request(host, record)
    FILE.save(host, None)
    return {"changed": is_removable, "is_kept": host.exists(f"/boot/vmlinuz-{record.release}"), "failed_builds": logs}


def _present_packages(host: Host, manager: str, record: EarlyKernel) -> list[Package]:
    """rpm fails for a package that it lacks. dpkg does not, and has to purge one that is only half unpacked."""
    packages = [Package(**package) for package in record.packages]
    if manager == "apt":
        return packages
    backend = backend_for(manager)
    installed = backend.parse(query_database(host, backend.question(tuple(package.name for package in packages))))
    return [package for package in packages if package in installed]


def _can_remove(host: Host, manager: str, packages: Sequence[Package]) -> bool:
    """dpkg would go on after a package that it refuses, and so leave a kernel without its module."""
    if not packages:
        return False
    answer = host.ask(removal_command(manager, packages, only_tests=True), timeout=WAIT_SECONDS)
    return not (answer.rc and re.search("dependency problems|Failed dependencies", answer.err))


def _remove(host: Host, manager: str, packages: Sequence[Package], record: EarlyKernel) -> None:
    host.act(run(removal_command(manager, packages), f"Remove kernel {record.release}", timeout=TIMEOUT))
    if manager == "apt":  # a failure or a kill may have left linux-kbuild or a trigger unconfigured
        host.act(run(CONFIGURE, "Finish the interrupted dpkg run", timeout=TIMEOUT))
    if record.default and host.which("grubby"):  # the saved entry is still the removed one
        image = f"/boot/vmlinuz-{record.default}"
        host.act(run(("grubby", "--set-default", image), f"Make kernel {record.default} the default again"))


def _absent_markers(host: Host) -> list[str]:
    return [path for path in REBOOT_FILES if not host.exists(path)]


def _withdraw_request(host: Host, record: EarlyKernel) -> None:
    """Remove the kernel's request for a reboot, on which unattended-upgrades or kured would act.

    Another installer may have made one meanwhile, which stays.
    """
    own = {"linux-base", *(package["name"] for package in record.packages)}  # Ubuntu's linux-base runs the hooks too
    requesters = set((host.read(REQUESTERS) or "").split())
    if host.exists(REQUEST) and not (requesters and requesters <= own):
        return
    for path in filter(host.exists, record.markers):
        host.apply(remove(path, f"Remove {path}"))
