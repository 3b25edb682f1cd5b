# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The package repository of a Kubernetes minor release, and the other packages that kubeadm needs."""

from __future__ import annotations

import re

from ....engine.unit_names import K8S_JOIN as UNIT
from ....system.distribution import Distribution
from ....system.packages.repository import OWN_SUITE, Repository
from ....system.packages.source_files import PINNED, ManagedSource

REPOSITORY_ID = "bcd-kubernetes"
PACKAGES_GROUP = "packages"
FINGERPRINT = "DE15B14486CD377B9E876E1A234654DA9A296436"  # of the key that signs every minor release
# Upstream excludes these from updates, because a kubelet must be upgraded in a particular order.
EXCLUDED = "kubelet kubeadm kubectl cri-tools kubernetes-cni"

# Programs that kubeadm needs but the kubelet package does not always depend on. 1.31.14 dropped conntrack, which
# kubeadm requires before 1.32, and newer packages only recommend iptables.
TOOLS = ("conntrack", "iptables")
WITHOUT_CONNTRACK = 32  # from this minor on
OLDEST_MINOR = 24  # the first minor that has a repository


def managed_source(minor: str) -> ManagedSource:
    """Return the names of the source for a minor release such as "1.31"."""
    key_hint = ", such as that of the newest minor release"  # upstream does not renew it in old repositories
    return ManagedSource(UNIT, REPOSITORY_ID, f"Kubernetes {minor}".strip(), EXCLUDED, PACKAGES_GROUP, key_hint)


def default_repository(minor: str, distro: Distribution) -> Repository:
    """Return the repository that is used without the `repository` setting. Its key is not pinned."""
    base = f"https://pkgs.k8s.io/core:/stable:/v{minor}"
    if distro.family == "debian":
        return Repository(f"{base}/deb/", f"{base}/deb/Release.key", suite=OWN_SUITE)
    return Repository(f"{base}/rpm/", f"{base}/rpm/repodata/repomd.xml.key")


def default_source_minor(text: str) -> str:
    """Return the minor release of a source file that names the default repository, or else ""."""
    return "" if PINNED in text else source_minor(text)


def source_minor(text: str) -> str:
    """Like `default_source_minor`, even if the key is pinned."""
    found = re.search(r"https://pkgs\.k8s\.io/core:/stable:/v(1\.\d+)/", text)
    return found[1] if found else ""


def vendor_repository(minor: str, distro: Distribution) -> Repository:
    """Return the same repository with its key pinned. It is empty if the minor release is not known."""
    return default_repository(minor, distro)._replace(fingerprint=FINGERPRINT) if minor else Repository()


def package_of(tool: str, distro: Distribution) -> str:
    """Return the package that provides one of TOOLS, defaulting to the program's name."""
    if tool == "conntrack":
        return "conntrack-tools" if distro.family in ("rhel", "fedora") else tool
    return "iptables-nft" if distro.family == "fedora" or (distro.family == "rhel" and distro.major > 8) else tool


def has_repository(distro: Distribution) -> bool:
    """Return whether the distribution has a Kubernetes repository and a supported package manager."""
    return distro.is_known and distro.family in ("debian", "rhel", "fedora")
