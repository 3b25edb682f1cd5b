# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plan a worker's packages: kubeadm, kubelet and kubectl at one version, and containerd if there is no runtime.

Installed packages are never upgraded, because only the cluster's admin knows the right order. Missing ones come from
the host's own sources if those offer them (a mirror), else from the `repository` setting or the repository of
the minor release. On a member, that repository follows an upgrade.
"""

from __future__ import annotations

from ....engine.plan import History, PlanBuilder
from ....engine.step import remove
from ....engine.unit_names import K8S_JOIN as UNIT
from ....errors import Refused
from ....formats.text import join_words
from ....system.distribution import Distribution
from ....system.kubernetes.model import Settings
from ....system.packages.install import refuse_image, release, settle_holds
from ....system.packages.model import InstallOutcome
from ....system.packages.sources import plan_source, remove_files
from .install import install_missing, move_source
from .repository import OLDEST_MINOR, PACKAGES_GROUP, has_repository
from .state import CONTAINERD_PACKAGES, HELD, KUBE_PACKAGES, UNFINISHED, Software
from .versions import check_versions, effective_settings

OTHER_RUNTIME_PACKAGES = (
    "docker-ce",
    "docker.io",
    "moby-engine",
    "cri-o",
)  # packages that are or include another runtime
OTHER_RUNTIME_PROGRAMS = ("dockerd", "crio")
PACKAGE_NAMES = (
    *KUBE_PACKAGES,
    *CONTAINERD_PACKAGES,
    *OTHER_RUNTIME_PACKAGES,
    "conntrack",
    "conntrack-tools",
    "iptables",
    "iptables-nft",
)


def plan(builder: PlanBuilder, settings: Settings, observed: Software, history: History) -> InstallOutcome:
    """Plan the packages. Raises Refused, before planning anything, if they cannot be installed.

    The result counts as planned if it depends on an index refresh, and as stuck if the plan contains a failure.
    """
    check_versions(builder, settings, observed)
    settings = effective_settings(settings, observed)
    if not (observed.lacks or observed.broken):
        plan_source(builder, observed.configured, history)
        if observed.moves_source:
            with builder.group(PACKAGES_GROUP):
                move_source(builder, settings, observed, history)
        if history.follow_ups:
            with builder.group(PACKAGES_GROUP):  # set only the holds that a killed pass left pending
                settle_holds(builder, observed.packages, history, KUBE_PACKAGES, hold=False, completes=(UNFINISHED,))
        return InstallOutcome()

    _refuse_uninstallable(settings, observed)

    results: list[InstallOutcome] = []
    with builder.group(PACKAGES_GROUP):
        results.append(install_missing(builder, settings, observed, history))
    return results[0] if results else InstallOutcome(stuck=True)  # the step group has reported why


def _refuse_uninstallable(settings: Settings, observed: Software) -> None:
    """Raise Refused if another runtime, the distribution or the requested version prevents the installation."""
    other = [name for name in OTHER_RUNTIME_PACKAGES if name in observed.packages.installed]
    other += [name for name in observed.runtimes if name in OTHER_RUNTIME_PROGRAMS]
    if other and not observed.has_containerd:
        raise Refused(
            f"{UNIT}: This host's container runtime is {', '.join(other)}, but a node needs containerd, and bcd "
            "does not install a second runtime. Install the matching containerd, or remove the other runtime."
        )
    lacking = observed.lacks
    distro = observed.packages.distribution
    if lacking and not has_repository(distro):
        names = join_words(lacking)
        raise Refused(
            f"{UNIT}: {names} {'are' if len(lacking) > 1 else 'is'} not installed, and bcd cannot install "
            f"Kubernetes packages on {_describe_distribution(distro)}. Install {names} "
            f"manually{_version_suffix(settings)}, or use a distribution of the Debian or Red Hat family."
        )
    if observed.missing and not settings.minor:
        raise Refused(
            f"{UNIT}: {join_words(observed.missing)} {'are' if len(observed.missing) > 1 else 'is'} not "
            "installed, and kubernetesVersion is not set. Set it to the cluster's minor version, as 1.NN."
        )
    if observed.missing and int(settings.minor.split(".")[1]) < OLDEST_MINOR:
        raise Refused(
            f"{UNIT}: kubernetesVersion is {settings.minor}, but package repositories exist only for "
            f"1.{OLDEST_MINOR} and later. Set a newer version that the cluster accepts, or install the packages "
            "manually."
        )
    if lacking:
        refuse_image(observed.packages, lacking)


def _describe_distribution(distro: Distribution) -> str:
    return distro.words if distro.family else f"{distro.id!r} (ID in /etc/os-release)"


def _version_suffix(settings: Settings) -> str:
    return f" (Kubernetes {settings.version or settings.minor})" if settings.minor else ""


def absent(builder: PlanBuilder, observed: Software, history: History) -> None:
    """Remove the managed repository, its key and the holds. The packages stay installed."""
    if observed.held and observed.packages.manager:
        release(builder, observed.packages, history, observed.held)
    if observed.held:
        builder.add(remove(HELD, f"Remove {HELD}"))
    remove_files(builder, observed.files)
    remaining = [name for name in (*KUBE_PACKAGES, *CONTAINERD_PACKAGES) if name in observed.packages.installed]
    if remaining:
        builder.advise(
            f"{UNIT}: These packages stay installed: {', '.join(remaining)}. Remove them manually if they are not "
            "needed."
        )
