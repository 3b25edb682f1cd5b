# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The scope and the reading of an update. They are plain JSON, because the controller and state files share them."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from fnmatch import fnmatchcase
from typing import Any, NamedTuple, TypedDict

from ...formats.text import join_first

# Why an update is left out. With these causes, the host still counts as patched.
SITE = "Site"  # its own lock, pin or exclusion
UNIT_LOCK = "UnitLock"  # a unit's lock or version, as on the driver or the kubelet; or the driver's branch
PHASING = "Phasing"
INTENDED = (SITE, UNIT_LOCK, PHASING)
# With these, it does not.
CONFLICT = "Conflict"
KERNEL_LOCK = "KernelLock"  # bcd's, for a prebuilt module
OLD_RELEASE = "OldRelease"  # the distribution offers its updates only under a newer release
NOT_REQUESTED = "NotRequested"  # the run has updated only the driver
KERNEL_NOT_BOOTED = "KernelNotBooted"

KERNEL_PACKAGES = r"linux-(image|headers|modules|generic)|kernel($|-)|proxmox-(kernel|headers)-\d"
MAX_NAMES = 10
NO_MODULE_YET = (
    "No driver that the settings allow has a prebuilt module for the newest kernel. If version is set, roll out a "
    "newer one with allowNewKernel: true. Otherwise try again once the repositories have the module."
)


class Scope(NamedTuple):
    """What an update may change. The defaults are those of the playbook patch."""

    updates_system: bool = True  # every package that is not locked, after the removal of old kernels
    follows_driver: bool = True  # within its applied settings, even if bcd has locked it
    requires_driver: bool = False  # a driver that cannot follow fails the update, instead of being left out
    exclude: Sequence[str] = ()  # shell patterns of packages

    @property
    def subject(self) -> str:
        """What messages call the packages in this scope."""
        return "system" if self.updates_system else "driver"


class LeftOut(TypedDict):
    """Updates that are offered and not installed. `message` says why, and how to fix an unintended cause."""

    cause: str
    packages: list[str]
    message: str


class Change(TypedDict):
    """A package's versions. `old` is "" for a new package, and `new` is "" for a removal."""

    name: str
    old: str
    new: str


class Versions(TypedDict):
    """A kernel's release as `uname -r` has it, and NVIDIA's driver or ""."""

    kernel: str
    driver: str


class BuildOrder(TypedDict):
    """What a build of NVIDIA's module needs before the outage."""

    archives: list[str]  # the paths of the downloads to unpack
    size: int  # of their files
    has_driver: bool  # or else the installed driver is built for a new kernel
    leaving: list[str]  # the kernels that are removed first


class _Optional(TypedDict, total=False):
    space: dict[str, Any]  # the fields of the `Need` of a downloaded update, if that is known
    early_kernel: str  # the release of the update's kernel, if that can be installed before the rest
    early_build: BuildOrder  # if the update builds NVIDIA's module, and that can be done before it
    inventory_version: str  # the driver's applied `version`, if it is the inventory's and keeps a newer driver back


class Updates(_Optional):
    """What an update would do, or has done. The host then has `versions` from its next boot on."""

    changes: list[Change]
    left_out: list[LeftOut]
    versions: Versions
    warnings: list[str]


def intended(left_out: Iterable[LeftOut]) -> list[LeftOut]:
    """Return the updates that are left out on purpose."""
    return [group for group in left_out if group["cause"] in INTENDED]


def missing(left_out: Iterable[LeftOut]) -> list[LeftOut]:
    """Return the updates without which the host does not count as patched."""
    return [group for group in left_out if group["cause"] not in INTENDED]


def has_kernel(group: LeftOut) -> bool:
    """Return whether a package of a kernel is among these updates."""
    return any(re.match(KERNEL_PACKAGES, name) for name in group["packages"])


def is_kernel_excluded(release: str, patterns: Sequence[str], *, has_debs: bool) -> bool:
    """Return whether a pattern matches the package of this kernel."""
    if has_debs:
        names = [_kernel_deb(release)]
    else:
        versions = ("", f"-{release}", f"-{_rpm_version(release)}")
        names = [name + version for name in ("kernel", "kernel-core", "kernel-default") for version in versions]
    return any(fnmatchcase(name, pattern) for name in names for pattern in patterns)


def advise_exclusion(release: str, *, has_debs: bool, of_all_kernels: bool = False) -> str:
    """Return a clause on how to exclude this kernel, or all."""
    if of_all_kernels:
        pattern = _kernel_deb(release).replace(release, "*") if has_debs else "kernel*"
    else:
        pattern = f"{_kernel_deb(release)}*" if has_debs else f"kernel*-{_rpm_version(release)}*"
    return f"add '{pattern}' to bcd_patch_exclude in the inventory files"


def advise_without_kernel(release: str, commands: Sequence[str], *, has_debs: bool) -> str:
    """Say how to finish a patch without a kernel that it has installed. The commands keep that from booting."""
    step = f"run `{' && '.join(commands)}` as root on the host" if commands else "make the running one the default"
    return f"To go on without kernel {release}, {step}, and {advise_exclusion(release, has_debs=has_debs)}."


def kernel_package(release: str, *, has_debs: bool) -> str:
    """Return the package of a kernel, in a form that ends with its release."""
    return _kernel_deb(release) if has_debs else f"kernel-{release}"


def _kernel_deb(release: str) -> str:
    return f"proxmox-kernel-{release}" if release.endswith("-pve") else f"linux-image-{release}"


def _rpm_version(release: str) -> str:
    """Drop SUSE's flavour, or else the architecture."""
    return release.rpartition("-" if release.count("-") > 1 else ".")[0]


def describe_left_out(left_out: Iterable[LeftOut], max_names: int = MAX_NAMES) -> str:
    """Name the packages of each group, with its message."""
    parts = []
    for group in left_out:
        names = join_first(group["packages"], max_names)
        parts.append(f"{names}: {group['message']}" if names else group["message"])
    return " ".join(parts)


def describe_changes(before: Versions, updates: Updates) -> str:
    """Name the new kernel and driver, count the other packages, and name every removal. Return "" for no change."""
    after = updates["versions"]
    others = [change for change in updates["changes"] if change["new"]]
    parts = []
    if after["kernel"] != before["kernel"]:
        parts.append(f"kernel {before['kernel']} to {after['kernel']}")
        others = [change for change in others if not re.match(KERNEL_PACKAGES, change["name"])]
    if after["driver"] not in ("", before["driver"]):
        parts.append(f"driver {before['driver'] or 'none'} to {after['driver']}")
        others = [change for change in others if after["driver"] not in change["new"]]
    noun = "package" if len(others) == 1 else "packages"
    if others:
        parts.append(f"{len(others)} other {noun}" if parts else f"{len(others)} {noun}")
    removed = ", ".join(f"{change['name']} {change['old']}" for change in updates["changes"] if not change["new"])
    sentences = [", ".join(parts), f"Removals: {removed}" if removed else ""]
    return " ".join(f"{sentence}." for sentence in sentences if sentence)


def list_changes(updates: Updates) -> list[str]:
    """Return each package with its versions."""
    return [f"{it['name']} {it['old'] or '(new)'} to {it['new'] or '(removed)'}" for it in updates["changes"]]
