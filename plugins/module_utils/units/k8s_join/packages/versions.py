# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Compare the installed Kubernetes packages with the settings. A member's may differ while its site upgrades it."""

from __future__ import annotations

from ....engine.plan import PlanBuilder
from ....engine.unit_names import K8S_JOIN as UNIT
from ....errors import Refused
from ....system.kubernetes.model import Settings
from ....system.packages.model import version_key
from .state import KUBE_PACKAGES, SOURCE, Software, minor_of

RECIPE = 'Follow "Upgrade Kubernetes" in docs/kubernetes.md'


def effective_settings(settings: Settings, observed: Software) -> Settings:
    """Return the settings with a member's installed minor release if that is newer, so that nothing goes back."""
    newest = max(_installed_minors(observed), key=version_key, default="")
    if observed.is_member and settings.minor and newest and version_key(newest) > version_key(settings.minor):
        return settings._replace(minor=newest, version="")
    return settings


def check_versions(builder: PlanBuilder, settings: Settings, observed: Software) -> None:
    """Wait for the site to install the requested release; a member keeps a newer one. Raises Refused for a gap."""
    minors = _installed_minors(observed)
    requested = settings.version or settings.minor
    known = {name: version for name, version in observed.versions.items() if version}
    installed = ", ".join(f"{name} {version}" for name, version in sorted(known.items()))
    target = effective_settings(settings, observed).minor or max(minors, key=version_key, default="")
    if minors - {target}:
        if not observed.is_member or observed.missing or minors - {target, _previous(target)}:
            raise Refused(_describe_mismatch(requested, installed, minors, observed))
        _require_locks(target, observed)
        builder.wait_for_upgrade(_describe_upgrade(target, installed))
    elif settings.minor and target != settings.minor:
        builder.warn(_describe_newer(requested, installed, target))
    elif settings.version and any(version != settings.version for version in known.values()):
        if not observed.is_member:
            builder.wait_for_site(
                f"{UNIT}: kubernetesVersion is {settings.version}, but bcd does not upgrade the installed packages "
                f"({installed}).\nInstall that release manually, or set it to {settings.minor}."
            )
        elif version_key(min(known.values(), key=version_key)) < version_key(settings.version):
            builder.wait_for_upgrade(_describe_upgrade(settings.version, installed))
        else:
            builder.warn(_describe_newer(requested, installed, max(known.values(), key=version_key)))


def _describe_upgrade(target: str, installed: str) -> str:
    return f"{UNIT}: The upgrade to Kubernetes {target} is not finished: found {installed}.\n{RECIPE}."


def _describe_newer(requested: str, installed: str, target: str) -> str:
    return (
        f"{UNIT}: kubernetesVersion is {requested}, but this worker was upgraded to {installed}. Set it to "
        f"{target}, so that new workers get that release too."
    )


def _installed_minors(observed: Software) -> set[str]:
    return {minor_of(version) for version in observed.versions.values() if version}


def _previous(minor: str) -> str:
    return f"1.{int(minor.split('.')[1]) - 1}"


def _describe_mismatch(requested: str, installed: str, minors: set[str], observed: Software) -> str:
    if len(minors) > 1:
        return (
            f"{UNIT}: The installed packages have different minor versions: {installed}. bcd does not upgrade "
            "them: follow the kubeadm upgrade procedure to bring them to one version."
        )
    [minor] = minors
    other_way = "remove the packages if the machine is not in a cluster"
    if observed.is_member:
        other_way = "upgrade all three packages by one minor release at a time"
    return (
        f"{UNIT}: kubernetesVersion is {requested}, but the host has {installed}, and bcd does not upgrade "
        f"packages. Set it to {minor}, or {other_way}."
    )


def _require_locks(target: str, observed: Software) -> None:
    """Raise Refused if a system update could upgrade a package once bcd's apt source offers the next release."""
    packages = observed.packages.installed
    older = [name for name in KUBE_PACKAGES if name in packages and minor_of(observed.versions[name]) != target]
    unlocked = " ".join(name for name in older if not packages[name].held)
    if unlocked and SOURCE in observed.files:
        raise Refused(
            f"{UNIT}: With the repository of Kubernetes {target}, any system update would upgrade this worker "
            f"without a drain. Run apt-mark hold {unlocked} first."
        )
