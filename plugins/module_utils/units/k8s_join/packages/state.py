# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The Kubernetes packages and their repository files, as observed on a host."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from ....engine.observations import File
from ....engine.plan import follow_up
from ....engine.state_format import STATE, StateFile
from ....system.packages.model import Packages, upstream
from ....system.packages.source_files import ExistingRepository
from ....system.packages.sources import SourceState
from .repository import REPOSITORY_ID, managed_source

KUBE_PACKAGES = ("kubeadm", "kubectl", "kubelet")
CONTAINERD_PACKAGES = (
    "containerd",
    "containerd.io",
    "containerd2",
    "containerd-app",
    "containerd-stable",
    "moby-containerd",
)
DEFAULT_SOURCE = managed_source("")
SOURCE = DEFAULT_SOURCE.path("apt")
KEY = DEFAULT_SOURCE.key_path("apt")
REPO = DEFAULT_SOURCE.path("dnf")
HELD = f"{STATE}/k8s-packages.json"  # records the packages that bcd put on hold
HELD_FILE: StateFile[tuple[str, ...]] = StateFile(
    HELD,
    shape={"held": [str]},
    decode=lambda fields: tuple(fields["held"]),
    encode=lambda names: {"held": names},
    mode=0o644,
    if_lost="kubeadm, kubectl and kubelet then stay on hold",
)
UNFINISHED = follow_up("install", REPOSITORY_ID)


class Software(NamedTuple):
    """The installed packages and programs, and the repository files.

    - `packages` covers PACKAGE_NAMES. Its `manager` is "" on an unknown distribution.
    - `programs` maps Kubernetes programs installed without a package to their versions ("" if unknown).
    - `runtimes` are container runtimes installed without a package.
    - `tools` are the missing packages of programs that kubeadm needs.
    - `files` are the managed repository files by path; `held` are the packages that bcd put on hold.
    - `configured` is the source of the `repository` setting, or the files that an earlier setting left.
    - `is_member` means that the host has joined a cluster.

    The other fields describe the default repository, and are read only without that setting:

    - `elsewhere` is another file that already defines the repository.
    - `mirrored` means that the host's own sources offer the missing packages.
    - `moves_source` means that bcd's source must follow a member's upgrade to a newer minor release, or give way to
      the definition `elsewhere`.
    - `fetched` is the downloaded repository key, or "" if none is needed. It raises on use if the download failed.
    """

    packages: Packages
    programs: Mapping[str, str] = {}
    runtimes: tuple[str, ...] = ()
    tools: tuple[str, ...] = ()
    files: Mapping[str, File] = {}
    configured: SourceState = SourceState(DEFAULT_SOURCE)
    held: tuple[str, ...] = ()
    elsewhere: ExistingRepository | None = None
    mirrored: bool = False
    fetched: str = ""
    is_member: bool = False
    moves_source: bool = False

    @property
    def versions(self) -> dict[str, str]:
        """The upstream version of each installed Kubernetes program, such as "1.31.14", or "" if unknown."""
        installed = {
            name: upstream(self.packages.version(name)) for name in KUBE_PACKAGES if name in self.packages.installed
        }
        return {**self.programs, **installed}

    @property
    def kubeadm(self) -> str:
        """kubeadm's version, or "" if it is missing or unknown."""
        return self.versions.get("kubeadm", "")

    @property
    def missing(self) -> tuple[str, ...]:
        """The Kubernetes programs that are not installed."""
        return tuple(name for name in KUBE_PACKAGES if name not in self.versions)

    @property
    def lacks(self) -> tuple[str, ...]:
        """All packages that must be installed."""
        return (*self.missing, *(() if self.has_containerd else ("containerd",)), *self.tools)

    @property
    def broken(self) -> tuple[str, ...]:
        """The Kubernetes and containerd packages that an interrupted dpkg left half installed."""
        installed = self.packages.installed
        return tuple(
            name for name in (*KUBE_PACKAGES, *CONTAINERD_PACKAGES) if name in installed and not installed[name].whole
        )

    @property
    def has_containerd(self) -> bool:
        """Whether containerd is installed, from any package or by hand."""
        return "containerd" in self.runtimes or any(name in self.packages.installed for name in CONTAINERD_PACKAGES)


def minor_of(version: str) -> str:
    """Return "1.31" for "1.31.14", and "" for an unknown version."""
    return ".".join(version.split(".")[:2])
