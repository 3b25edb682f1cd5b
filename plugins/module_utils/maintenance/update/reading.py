# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Turn the resolver's answers into the parts of `Updates`: the changes, the versions and the omissions."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping

from ...engine.host import Host
from ...engine.package_lock import WAIT_SECONDS
from ...nvidia.driver import library_version
from ...nvidia.packages.kernel_lock import IMAGES
from ...nvidia.packages.waiting_kernel import waiting_kernel
from ...system.boot.reboot_causes import newest_kernel, newest_of_flavour
from ...system.maintenance.updates import (
    CONFLICT,
    KERNEL_LOCK,
    OLD_RELEASE,
    PHASING,
    SITE,
    UNIT_LOCK,
    Change,
    LeftOut,
    Updates,
    Versions,
)
from ...system.packages import dnf
from ...system.packages.backends import backend_for
from ...system.packages.inventory import incoming_by_architecture, installed_by_architecture
from ...system.packages.kernels import kernel_releases
from ...system.packages.model import Package, Packages, Transaction, is_driver_version, upstream, version_key
from ...system.packages.upgrade import upgrade_for
from ...system.packages.upgrade_resolver import Obstacle, Resolution, Resolver
from ...units.k8s_join.packages.repository import EXCLUDED
from ...units.k8s_join.packages.state import HELD_FILE, REPO
from ...units.nvidia_driver.support import describe_ended_branch

NVML_PACKAGES = re.compile(
    r"libnvidia-(compute.*|(.*-)?ml1?)|nvidia-driver-(NVML|cuda-libs)|nvidia-compute-G0\d"
    r"|xorg-x11-drv-nvidia.*-cuda-libs|nvidia-x11-drv.*-libs"  # RPM Fusion's and ELRepo's
)
INTENDED_MESSAGES = {
    SITE: "Kept back by a lock, pin or exclusion.",
    UNIT_LOCK: "Kept back by a unit's lock.",
    PHASING: "Kept back until a phased update reaches the host.",
}
RELEASEVER_FILES = ("/etc/dnf/vars/releasever", "/etc/yum/vars/releasever")
RELEASE_PACKAGE = "system-release"


def read_updates(resolver: Resolver, resolution: Resolution, transaction: Transaction) -> Updates:
    """Return what the transaction would do, and what the resolved update leaves out. Raises StepFailed."""
    host = resolver.host
    observed = resolver.observed
    updates = predict_updates(host, observed, transaction)
    updates["left_out"] = _group_by_cause(host, observed, resolver.obstacles(resolution))
    if ended := describe_ended_branch(host, updates["versions"]["driver"]):
        updates["warnings"].append(ended)
    if observed.distribution.id == "amzn":
        _add_newer_release(updates, resolver, transaction)
    return updates


def predict_updates(host: Host, observed: Packages, transaction: Transaction) -> Updates:
    """Return what the transaction would do, without any omission."""
    before = installed_by_architecture(host, observed)
    return Updates(
        changes=changes_between(before, _installed_after(before, transaction)),
        left_out=[],
        versions=_versions_after(host, observed, transaction),
        warnings=[],
    )


def changes_between(before: Mapping[str, Package], after: Mapping[str, Package]) -> list[Change]:
    """Return the packages whose newest version differs, by name."""
    old = {name: package.version for name, package in before.items()}
    new = {name: package.version for name, package in after.items()}
    names = sorted(name for name in old.keys() | new.keys() if old.get(name) != new.get(name))
    return [Change(name=name, old=old.get(name, ""), new=new.get(name, "")) for name in names]


def installed_versions(host: Host) -> Versions:
    return Versions(kernel=newest_kernel(host), driver=library_version(host) or "")


def lock_command(observed: Packages, names: Iterable[str]) -> str:
    """Return the command with which an administrator locks installed packages."""
    backend = backend_for(observed.manager)
    command = " ".join(backend.hold(tuple(Package(name, observed.version(name)) for name in names)))
    if backend.locker and backend.locker not in observed.installed:
        return f"dnf -y install {backend.locker} && {command}"
    return command


def _plain_name(name: str) -> str:
    """Drop apt's ":i386", which the list of installed packages lacks."""
    return name.partition(":")[0]


def _installed_after(installed: Mapping[str, Package], transaction: Transaction) -> dict[str, Package]:
    """dnf's outgoing packages have no architecture in their names."""
    outgoing = transaction.outgoing
    staying = {name: package for name, package in installed.items() if name.removesuffix(":i686") not in outgoing}
    return staying | incoming_by_architecture(transaction)


def _versions_after(host: Host, observed: Packages, transaction: Transaction) -> Versions:
    installed = installed_versions(host)
    libraries = [package.version for package in transaction.incoming if NVML_PACKAGES.fullmatch(package.name)]
    drivers = map(upstream, filter(is_driver_version, libraries))
    return Versions(
        kernel=newest_of_flavour(installed["kernel"], kernel_releases(observed, transaction.incoming)),
        driver=max(drivers, key=version_key, default=installed["driver"]),
    )


def _group_by_cause(host: Host, observed: Packages, obstacles: Mapping[str, Obstacle]) -> list[LeftOut]:
    causes = _lock_causes(host, observed, obstacles)
    causes.update({name: PHASING for name, obstacle in obstacles.items() if obstacle is Obstacle.PHASING})
    groups: dict[str, list[str]] = {}
    for name in sorted(obstacles):
        groups.setdefault(causes.get(name, CONFLICT), []).append(name)

    messages = dict(INTENDED_MESSAGES)
    of_kernel = [name for name in groups.get(UNIT_LOCK, ()) if name.startswith(("linux-", *IMAGES))]
    if any(name.startswith(IMAGES) for name in of_kernel) and (waiting := waiting_kernel(host)):
        messages[KERNEL_LOCK] = waiting
        groups[KERNEL_LOCK] = of_kernel
        groups[UNIT_LOCK] = [name for name in groups[UNIT_LOCK] if name not in of_kernel]
    if CONFLICT in groups:
        messages[CONFLICT] = _describe_conflict(observed, groups[CONFLICT])
    return [
        LeftOut(cause=cause, packages=names, message=messages[cause])
        for cause, names in sorted(groups.items())
        if names
    ]


def _lock_causes(host: Host, observed: Packages, obstacles: Mapping[str, Obstacle]) -> dict[str, str]:
    """Return SITE or UNIT_LOCK for each package that a lock keeps back.

    Units lock families of packages that share a version, so the version shows whose lock a dependent one waits for.
    """
    of_units = _locked_by_units(host, observed)
    versions = {upstream(observed.version(name)) for name in of_units}
    causes = {}
    for name, obstacle in obstacles.items():
        if obstacle is Obstacle.LOCK:
            causes[name] = UNIT_LOCK if _plain_name(name) in of_units else SITE
        elif obstacle is Obstacle.OTHER_LOCK:
            causes[name] = UNIT_LOCK if upstream(observed.version(_plain_name(name))) in versions else SITE
    held = {name for name, package in observed.installed.items() if package.held}
    locked = held.union(name for name, obstacle in obstacles.items() if obstacle is Obstacle.LOCK)
    if locked and locked <= of_units:
        return dict.fromkeys(causes, UNIT_LOCK)
    return causes


def _locked_by_units(host: Host, observed: Packages) -> set[str]:
    names = {name for name, it in observed.installed.items() if it.held and not observed.is_held_by_site(it)}
    names.update(HELD_FILE.read(host) or ())
    if host.exists(REPO):
        names.update(EXCLUDED.split())
    return names


def _describe_conflict(observed: Packages, names: list[str]) -> str:
    explain = upgrade_for(observed.manager).explain
    return (
        f"Kept back by a dependency conflict, which `{explain} {' '.join(names)}` shows. Update or remove the package "
        f"that is in the way, or accept the old versions with `{lock_command(observed, names)}`."
    )


def _add_newer_release(updates: Updates, resolver: Resolver, transaction: Transaction) -> None:
    """Amazon Linux freezes the repository of each release, and by default a host stays on its own."""
    chosen = next(filter(None, map(resolver.host.read, RELEASEVER_FILES)), "").strip()
    release = _installed_after(resolver.observed.installed, transaction).get(RELEASE_PACKAGE)
    if chosen == "latest" or release is None:
        return
    options = ("-q", "--refresh", "--releasever=latest", "--setopt=*.skip_if_unavailable=True", "--disableexcludes=all")
    query = (*resolver.upgrade.program, *options, *dnf.ALL_VERSIONS, "repoquery", "--queryformat", dnf.OFFER_FORMAT)
    offers = dnf.parse_offers(resolver.host.ask((*query, RELEASE_PACKAGE), timeout=WAIT_SECONDS).out)
    if not (offers or chosen):
        updates["warnings"].append("No repository answers for releasever=latest, so a newer release may exist.")
    current = upstream(release.version)
    latest = max([current, *(upstream(offer.version) for offer in offers)], key=version_key)
    if latest == current:
        return
    if chosen:
        message = f"Your releasever keeps release {latest} back."
    else:
        message = (
            f"Amazon Linux offers its updates only in release {latest}. Follow its releases with "
            f"`echo latest > {RELEASEVER_FILES[0]}`, or accept this one with `echo {current} > {RELEASEVER_FILES[0]}`."
        )
    updates["left_out"].append(
        LeftOut(cause=SITE if chosen else OLD_RELEASE, packages=[RELEASE_PACKAGE], message=message)
    )
