# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Recognize a driver that does not come from known packages. bcd accepts it, but never installs over it."""

from __future__ import annotations

import re
from collections.abc import Collection
from typing import NamedTuple

from ...engine.host import Host
from ...engine.outcome import Pending
from ...engine.unit_names import NVIDIA_DRIVER as UNIT
from ...nvidia.driver import LIBRARY_FOLDERS, OPEN
from ...nvidia.lxc import is_lxc_guest
from ...nvidia.packages.kernel_lock import is_prebuilt, uses_dkms
from ...system.distribution import Distribution
from ...system.packages.model import Packages, is_driver_version
from .settings import Settings
from .target import UNINSTALLER, ModuleFile, Target

OF_HYPERVISOR = "This is an LXC guest, whose kernel module is the hypervisor's."
VGPU_DAEMONS = ("/usr/bin/nvidia-gridd", "/usr/bin/nvidia-vgpu-mgr")  # of a guest, and of a hypervisor
VGPU_PACKAGES = ("nvidia-linux-grid", "nvidia-vgpu")
NVIDIAS_RPMS = re.compile(r"nvidia-driver.*|libnvidia-ml")  # RPM Fusion and ELRepo have the libraries under other names
# Any one of these files shows that a driver has the component.
COMPONENT_FILES = {
    "video": [f"{folder}/libnvidia-encode.so.1" for folder in LIBRARY_FOLDERS],
    "graphics": [f"{folder}/libGLX_nvidia.so.0" for folder in LIBRARY_FOLDERS],
    "display": [f"{folder}/xorg/modules/drivers/nvidia_drv.so" for folder in ("/usr/lib", "/usr/lib64")],
}


class Foreign(NamedTuple):
    """A foreign driver: a sentence on its `origin`, and one on `replacing` it.

    `is_repackaged` means that it has another packager's rpms, which the system's update moves. bcd knows only some of
    their names, so a lock would split them. `is_lockable` means that it is one package that bcd knows. `components` are
    those that it has.
    """

    origin: str
    replacing: str
    is_repackaged: bool = False
    is_lockable: bool = False
    components: tuple[str, ...] = ()


def foreign_driver(host: Host, packages: Packages, library: str | None, module: ModuleFile | None) -> Foreign | None:
    """Return the installed driver if it is foreign. `library` is the version of its library, if there is one."""
    foreign = _identify(host, packages, library, module)
    if foreign is None:
        return None
    components = tuple(name for name, paths in COMPONENT_FILES.items() if any(map(host.exists, paths)))
    return foreign._replace(components=components)


def _identify(host: Host, packages: Packages, library: str | None, module: ModuleFile | None) -> Foreign | None:
    names = [name for name, package in packages.installed.items() if is_driver_version(package.version)]
    if is_lxc_guest(host):
        replacing = "Change it there, and then run converge here for its libraries."
        return Foreign(OF_HYPERVISOR, replacing, is_lockable=bool(names) and not host.exists(UNINSTALLER))
    vgpu_packages = [name for name in names if name.startswith(VGPU_PACKAGES)]
    evidence = list(vgpu_packages)
    from_run_file = host.exists(UNINSTALLER)
    if from_run_file or not names:
        evidence += [path for path in VGPU_DAEMONS if host.exists(path)]
    if evidence:
        return Foreign(
            f"This host has a vGPU driver ({evidence[0]}), which the datacenter driver cannot replace.",
            "To change it, use NVIDIA's vGPU software.",
            is_lockable=bool(vgpu_packages),
        )
    if from_run_file:
        return Foreign("The installed driver came from a .run file.", f"To replace it, run {UNINSTALLER} first.")
    if library and not names:
        return Foreign("The installed driver does not belong to a known package.", "To replace it, uninstall it first.")
    if library and _is_repackaged(packages.distribution, names, has_module=module is not None):
        return Foreign(
            "The installed driver comes from a packager that bcd does not know, such as RPM Fusion.",
            "To replace it, uninstall it first.",
            is_repackaged=True,
        )
    return None


def _is_repackaged(distribution: Distribution, names: Collection[str], *, has_module: bool) -> bool:
    if distribution.family not in ("rhel", "fedora"):
        return False
    if not any(map(NVIDIAS_RPMS.fullmatch, names)):
        return True
    return has_module and lacks_known_module(distribution, names)  # negativo17 has NVIDIA's names for the rest


def lacks_known_module(distribution: Distribution, installed: Collection[str]) -> bool:
    """Return whether a host with dnf has none of the kernel module's rpms that bcd knows."""
    return distribution.family in ("rhel", "fedora") and not (uses_dkms(installed) or is_prebuilt(installed))


def describe_ignored(foreign: Foreign, settings: Settings) -> list[str]:
    """Return a warning for each setting that the driver does not need."""
    ignored = []
    if settings.hold and not (foreign.is_lockable or foreign.is_repackaged):
        ignored.append("hold locks nothing")
    if settings.version and foreign.is_repackaged:
        ignored.append("version locks nothing")
    if settings.repository and foreign.is_repackaged:
        ignored.append("repository adds no source")
    if settings.allow_new_kernel:
        ignored.append("allowNewKernel installs no kernel")
    return [f"{UNIT}: {effect} on this host. {foreign.origin} Manage it with its own tools." for effect in ignored]


def unmet_settings(foreign: Foreign, settings: Settings) -> list[Pending]:
    """Return a wait for `packager`, for missing components, and for locks on rpms that an update still moves."""
    messages = []
    locks = [name for name, value in (("hold", settings.hold), ("holdKernel", settings.hold_kernel)) if value]
    if foreign.is_repackaged and locks:
        listed = " and ".join(locks)
        messages.append(
            f"bcd cannot set the locks for {listed}. {foreign.origin}\nRemove {listed} for this host, and lock its "
            "packages with dnf versionlock."
        )
    if settings.packager:
        messages.append(
            f"bcd cannot change the packager to {settings.packager}. {foreign.origin}\nRemove packager for this host. "
            f"{foreign.replacing}"
        )
    if missing := [name for name in settings.components or () if name not in foreign.components]:
        messages.append(
            f"The driver lacks {', '.join(missing)}, which bcd cannot add. {foreign.origin}\nAdd that with the "
            "driver's own tools, or set components to [] for this host."
        )
    return [
        Pending("NotReady", f"{UNIT}: {message}", by_site=True, in_spec="failed").in_parts() for message in messages
    ]


def describe_refusal(foreign: Foreign, target: Target, library: str | None, module: ModuleFile | None) -> str:
    """Say how to keep or replace a driver that does not satisfy the target. A setting helps only one that is whole."""
    if library is None:
        keep = "Its libraries are missing. To keep it, install it again."
    elif module is None or module.version != library:
        keep = f"The running kernel has no module file for version {library}. To keep it, rebuild or reinstall it."
    else:
        is_open = str(module.flavour == OPEN).lower()
        keep = f"To keep it, set open to {is_open}, and either branch to auto or version to {library}, but not both."
    cause = f"Cannot install packages for driver {target.description}"
    return f"{UNIT}: {cause}. {foreign.origin} {keep} {foreign.replacing}"
