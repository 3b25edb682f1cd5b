# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Answer whether the next boot will work. Only what is known to be broken counts as a problem.

Every pass asks, so the code for the driver and for the advice is imported only by a host that needs it.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import TYPE_CHECKING, NamedTuple

from ...engine.codes import OTHER_MODULE_MISSING, BootProblem
from ...engine.host import Host
from ...engine.state_files import StateFiles
from ...engine.unit_names import KERNEL_MODULES, NVIDIA_DRIVER
from ...system.boot.kernel_files import lacks_image, lacks_initramfs, unconfigured_package
from ...system.boot.menu import Entry
from ...system.boot.next_kernel import booted_grub_entry, default_entry, release_in
from ...system.kernel import modules
from ...system.kernel.modules import running_release
from ..lxc import is_lxc_guest

if TYPE_CHECKING:
    from ..boot_problems import Problem

LOADED = "/proc/driver/nvidia/version"
DRIVER_CONTAINER = "/run/nvidia/driver/usr"  # the GPU Operator's container builds the module after each boot
DRIVER_MODULES = ("nvidia", "nvidia_uvm", "nvidia_modeset", "nvidia_drm", "nvidia_peermem", "nvidia_vgpu_vfio")
BUILT_ON_DRIVER = ("nvidia_fs", "gdrdrv", "nv_peer_mem")  # these must not block the rollout that repairs the driver
LIVE_PATCHERS = ("kpatch", "ksplice", "kcare")  # prefixes of modules that the kernel may not mark as live patches


class NextBoot(NamedTuple):
    """The kernel of a boot entry, or None if it is unknown, and each problem with its fix, in the order to fix them."""

    release: str | None = None
    found: Mapping[BootProblem, Problem] = {}
    has_module: bool | None = None  # None if that is unknown, or the host needs no NVIDIA module
    is_driver_loaded: bool = True

    @property
    def problems(self) -> dict[BootProblem, str]:
        """Each problem's message."""
        return {reason: problem.message for reason, problem in self.found.items()}

    @property
    def message(self) -> str:
        """All problems with their fixes, or ""."""
        return " ".join(self.problems.values())

    @property
    def warning(self) -> str:
        """The message for the default entry, if it has problems."""
        if list(self.problems) == ["ModuleNotTrusted"]:  # enrolling the key takes a reboot
            return f"The next boot is broken. {self.message}"
        if list(self.problems) == ["ModuleMissing"] and not self.is_driver_loaded:  # a reboot loses nothing
            return f"No NVIDIA driver is loaded, and a reboot will not load one. {self.message}"
        return f"The next boot is broken, so do not reboot yet. {self.message}"


def check_next_boot(host: Host, is_quick: bool = False) -> NextBoot:
    """Judge the default boot entry. Raises StepFailed if a file is unreadable.

    With `is_quick`, files are enough evidence that the boot works, and programs run only to confirm a doubt.
    """
    if is_lxc_guest(host):  # it boots no kernel
        return NextBoot()
    if is_quick and (entry := booted_grub_entry(host) or _presumed_entry(host)):
        answer = check_entry(host, entry, is_quick=True)
        if not answer.problems:
            return answer
    return check_entry(host, default_entry(host))


def _presumed_entry(host: Host) -> Entry | None:
    """Return the running kernel if it is the newest, which a boot loader then has no reason to leave."""

    def numbers(release: str) -> list[int]:
        return [int(part) for part in "".join(char if char.isdecimal() else " " for char in release).split()]

    running = running_release(host)
    if any(numbers(release) > numbers(running) for release in host.names("/lib/modules")):
        return None
    return Entry(f"linux-{running}")


def check_entry(host: Host, entry: Entry, is_quick: bool = False) -> NextBoot:
    """Judge one boot entry."""
    release = release_in(entry.image, host.names("/lib/modules"))
    if release is None:
        return _check_unknown_kernel(host)
    running = running_release(host)
    package = "" if is_quick and release == running else unconfigured_package(host, release)
    problems: dict[BootProblem, Problem] = {}
    if package or lacks_image(host, entry) or lacks_initramfs(host, entry, release, running):
        from .advice import describe_kernel

        problems = describe_kernel(host, entry, release, package)
    has_module = None
    of_driver: dict[BootProblem, Problem] = {}
    if needs_module(host):
        from .module import check_driver

        has_module, of_driver = check_driver(host, release, is_quick)
    if not (is_quick and release == running):
        problems.update(_check_other_modules(host, release, lacks_driver="ModuleMissing" in of_driver))
    return NextBoot(release, {**problems, **of_driver}, has_module, is_driver_loaded=host.exists(LOADED))


def _check_other_modules(host: Host, release: str, lacks_driver: bool) -> dict[BootProblem, Problem]:
    """Look in a kernel for the loaded modules of other vendors, and for the modules that the units load at boot."""
    ignored = (*DRIVER_MODULES, *BUILT_ON_DRIVER) if lacks_driver else DRIVER_MODULES
    loaded = _find_missing_loaded(host, release, ignored)
    declared = []
    if release != running_release(host):
        from .declared_modules import find_missing

        declared = find_missing(host, release, ignored=(*ignored, *loaded))
    if not (loaded or declared):
        return {}
    from ..boot_problems import problem
    from .other_modules import describe_declared, describe_loaded

    texts = [*describe_loaded(host, release, loaded), *describe_declared(host, release, declared)]
    return {OTHER_MODULE_MISSING: problem(*texts)} if texts else {}


def _find_missing_loaded(host: Host, release: str, ignored: Collection[str]) -> dict[str, list[str]]:
    """Return the installed and loaded modules of other vendors that a kernel lacks, each with its users."""
    absent = {}
    for name, users in modules.out_of_tree_modules(host).items():
        if name in ignored or name.startswith(LIVE_PATCHERS) or modules.has_module(host, release, name):
            continue
        # An update of a DKMS package deletes the running kernel's module before it builds.
        is_dkms_package = name in map(modules.kernel_name, host.names("/var/lib/dkms"))
        if is_dkms_package or modules.module_path(host, running_release(host), name):
            absent[name] = users
    return absent


def _check_unknown_kernel(host: Host) -> NextBoot:
    if not host.exists(LOADED) or host.exists(DRIVER_CONTAINER):
        return NextBoot()
    from ..driver import library_version
    from .module import check_companions

    return NextBoot(found=check_companions(host, library_version(host)))


def needs_module(host: Host) -> bool:
    """Return whether the host uses an NVIDIA module from its own disk, or has a driver and is configured to."""
    if is_lxc_guest(host):
        return False
    if host.exists(LOADED):
        return not host.exists(DRIVER_CONTAINER)
    from .. import pci
    from ..driver import library_version

    if all(gpu.is_on_vfio for gpu in pci.gpus(host)) or not library_version(host):
        return False
    state_files = StateFiles(host)
    applied = state_files.applied()
    to_load = (applied.get(KERNEL_MODULES) or {}).get("load") or ()
    return NVIDIA_DRIVER in (*applied, *state_files.reboot_reasons()) or "nvidia" in to_load
