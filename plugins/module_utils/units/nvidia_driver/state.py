# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The observed state of the nvidia-driver unit."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from ...nvidia.chips import PciGpu
from ...nvidia.console_cards import can_drive, console_cards, describe_undriven
from ...nvidia.driver import Loaded
from ...nvidia.packages.retired_branch import BranchCheck
from ...nvidia.packages.waiting_kernel import LastCheck
from ...system.packages.model import Package, Packages
from ...system.packages.sources import SourceState
from .auto import AutoBranch
from .choice import Installation
from .companions import Companions
from .foreign import Foreign
from .headers import Kernels
from .needrestart import Needrestart
from .packager_pin import Pin
from .persistence import Persistence
from .reload import DriverUsage
from .settings import Settings
from .site_choice import SiteChoice
from .source import SOURCE
from .target import Flavour, ModuleFile, Target, flavour_on_host, host_gpus
from .upkeep import InTreeDrivers, Nodes


class State(NamedTuple):
    """The observed state of the nvidia-driver unit.

    `nodes` and `stale` may raise when used (see engine.predicted_host), because loading any module can create nodes.
    """

    gpus: tuple[PciGpu, ...]
    loaded: Loaded | None
    on_disk: ModuleFile | None
    library: str | None
    native: InTreeDrivers
    modules: frozenset[str] = frozenset()  # the loaded modules, by NVIDIA's names
    nodes: Nodes = Nodes()
    persistence: Persistence | None = None  # read once the requested driver is loaded, and for a removal
    stopped_services: tuple[str, ...] = ()  # services that a pass stopped and that are still inactive
    stale: tuple[str, ...] = ()  # unified memory nodes that exist while their module is to be loaded
    packages: Mapping[str, Package] = {}  # its main ones, companions and kernels, if the requested driver is on disk
    mismatched_packages: tuple[Package, ...] = ()  # driver packages whose version differs from the library's
    missing_components: tuple[str, ...] = ()  # the packages of `components` and nvidia-smi that the driver lacks
    drives_desktop: bool = False  # read only if `components` is not set
    usage: DriverUsage | None = None  # read only if the loaded driver is not the requested one
    installation: Installation | None = None  # read only if the packages must be checked
    signature_requirement: str = ""  # why the kernel rejects unsigned modules; read only before loading one
    signature_problem: str = ""  # why it rejects the one on disk, and the steps to fix that
    signed_packager_advice: str = ""  # the other fix, if another packager signs the module
    disabled_modules: str = ""  # the lines in modprobe.d that keep a missing module from loading, as a message
    known_after: str = ""  # in check mode, the event after which the driver's state is known
    locks: Packages | None = None  # the packages, if their locks or the record of those may need an update
    companions: Companions = Companions()
    source: SourceState = SourceState(SOURCE)
    pin: Pin = Pin()
    packager_pin: Pin = Pin()
    needrestart: Needrestart = Needrestart()  # read if the loaded driver is not the requested one, and for a removal
    kernels: Kernels | None = None  # read only for an installed DKMS driver
    kernel_lock: Packages | None = None  # read only if the kernel has a lock or may need one, or `holdKernel` is true
    kernel_check: LastCheck = LastCheck()
    branch_check: BranchCheck | None = None  # read once the requested driver is loaded
    image_kernel: str = ""  # in an image, the release that gets the driver
    auto: AutoBranch | None = None  # only for `branch: auto`
    packaged_flavour: str = ""  # of the installed packages; read only if the running kernel has no module
    packagers: tuple[str, ...] = ()  # those that the setting `packager` allows
    other_packager: str = ""  # that of the requested driver on disk, if the setting does not allow it
    site: SiteChoice = SiteChoice()  # read only for a first driver, a change of version and an update
    skipped_console: tuple[PciGpu, ...] = ()  # the host's only cards, if they stay without a driver
    is_lxc_guest: bool = False  # then only the driver, `installation`, `auto` and `source` are read

    @property
    def foreign(self) -> Foreign | None:
        """The installed driver, if its origin has been read and is foreign."""
        return self.installation.foreign if self.installation else None


def target_of(settings: Settings, observed: State) -> tuple[Target, tuple[str, ...]]:
    """Return the requested driver for these GPUs, and notes on it. Raise Refused if none can run them."""
    branch = observed.auto.branch if observed.auto else settings.branch
    flavour = _flavour(branch, settings, observed) if branch else Flavour("")
    hold = bool(settings.version or settings.hold) and not (observed.foreign and observed.foreign.is_repackaged)
    allow_new_kernel = bool(settings.allow_new_kernel)
    components = ("display", "graphics") if observed.drives_desktop else settings.components or ()
    target = Target(
        branch, flavour.name, settings.version, hold, allow_new_kernel, components, packagers=observed.packagers
    )
    notes = _undriven_notes(target, observed) if branch else []
    return target._replace(is_default_flavour=settings.open is None, site=observed.site), (*flavour.notes, *notes)


def _flavour(branch: str, settings: Settings, observed: State) -> Flavour:
    """Return the flavour that `open` asks for, or else the installed one if it can stay, or else that of the GPUs."""
    auto = observed.auto
    want_open = auto.is_open if auto and settings.open is None else settings.open
    if want_open is None:
        want_open = observed.site.is_open
    keep = "" if auto else _installed_flavour(observed)
    driver = _present_driver(observed)
    return flavour_on_host(int(branch), want_open, observed.gpus, driver, keep=keep, version=settings.version)


def _present_driver(observed: State) -> Loaded | None:
    module = observed.on_disk
    return observed.loaded or (Loaded(module.version, module.flavour) if module else None)


def _installed_flavour(observed: State) -> str:
    """Return the flavour that the next boot loads, or "". A module file without its library may be a leftover."""
    module = observed.on_disk
    if module and (module.version == observed.library or not observed.loaded):
        return module.flavour
    return observed.loaded.flavour if observed.loaded else observed.packaged_flavour


def _undriven_notes(target: Target, observed: State) -> list[str]:
    """Return a note on each GPU that the target leaves without a driver."""
    driver = Loaded(target.version or target.branch, target.flavour)
    gpus = host_gpus(observed.gpus)
    console = console_cards(gpus, driver)
    return [describe_undriven(gpu, driver, is_console=gpu in console) for gpu in gpus if not can_drive(gpu, driver)]


def is_on_disk(target: Target, on_disk: ModuleFile | None, library: str | None) -> bool:
    """Return whether the module file and the library belong to the same, requested driver."""
    return on_disk is not None and target.accepts(on_disk.version, on_disk.flavour) and library == on_disk.version


def is_installed(target: Target, observed: State) -> bool:
    """Return whether the module file, the library and the packages belong to the same, requested driver."""
    has_other_packages = observed.mismatched_packages or observed.other_packager
    return is_on_disk(target, observed.on_disk, observed.library) and not has_other_packages
